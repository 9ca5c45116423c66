import Storage
import Wire

/// Where a record begins: its LSN, its offset, which keeps growing around the ring, and the checksum of the header
/// before it.
struct JournalPosition: Hashable {
    var lsn: UInt64
    var offset: UInt64
    var previous: UInt32
}

/// The store's identity, and where replay begins. There are two copies, each one block. A change goes to the copy that
/// the lowest bit of the generation selects, so a torn write leaves the other one intact. Open takes the valid copy
/// with the higher generation.
///
/// | offset | bytes | what |
/// |---|---|---|
/// | 0 | 8 | `NACREOSD` |
/// | 8 | 4 | format version: 8, 7, 6 or 5; 4, and 2 without deferred length, are read |
/// | 12 | 4 | OSD number |
/// | 16 | 16 | cluster |
/// | 32 | 16 | store |
/// | 48 | 8 | generation, one more with each write |
/// | 56 | 8 | incarnation: counts the openings of the store; records carry it, so those of an earlier one are never replayed |
/// | 64 | 8 | journal length: the most that is replayed at startup |
/// | 72 | 8 | capacity for data, 0 = what the file system has |
/// | 80 | 8 | LSN of the first record to replay |
/// | 88 | 8 | its offset |
/// | 96 | 4 | header checksum of the record before it |
/// | 100 | 8 | commit point: highest LSN known complete when this was written |
/// | 108 | 8 | next object number |
/// | 116 | 8 | salt, or 0 in stores that were made without one |
/// | 124 | 8 | deferred length: the part before the start of replay, which holds deferred blocks |
/// | 132 | 8 | how much of the space of both has been prepared |
/// | 4092 | 4 | CRC32C of the bytes before |
package struct Superblock: Equatable {
    /// The format versions that are written, and the older ones that are read. Version 1 had neither clones nor the
    /// metadata store's binding. Version 3, never released, had blocks in free units. Version 4 had no parts of units.
    /// Version 5 has neither layers nor a stored map of units. Version 6 has no packed records. Version 7 has no counts
    /// of space, no shared records, and one block file.
    static let newestVersion: UInt32 = 8
    static let packedVersion: UInt32 = 7
    static let layeredVersion: UInt32 = 6
    static let previousVersion: UInt32 = 5
    private static let readVersions = [2, 4, previousVersion, layeredVersion, packedVersion, newestVersion]
    private static let magic: UInt64 = 0x44534f_455243414e

    var version: UInt32
    var identity: StoreIdentity
    package var generation: UInt64
    var incarnation: UInt64
    var journalLength: UInt64
    var capacity: UInt64
    var position: JournalPosition
    var commitPoint: UInt64
    package var nextObject: UInt64
    /// A random value that never leaves the store. See `journalID`.
    var salt: UInt64
    var deferredLength: UInt64
    var prepared: UInt64

    /// The store id in journal records. The store's real id is in the map that every client has. With that alone, a
    /// client could write data that looks like a record, and make a replay find damage where there is none.
    var journalID: UInt64 { identity.store.low ^ salt }

    /// Bytes of the ring that the journal is written into.
    var ringLength: UInt64 { journalLength + deferredLength }

    /// Where the first data unit begins.
    package var dataStart: UInt64 { StoreLimits.journalStart + ringLength }

    /// The file block number for a journal index.
    package func block(ofJournal journalIndex: UInt64) -> UInt64 { StoreGeometry(self).block(ofJournal: journalIndex) }

    /// The offset of the superblock copy that this generation is written to.
    var offset: UInt64 { StoreLimits.superblockOffsets[Int(generation & 1)] }

    func encode(into buffer: UnsafeMutableRawBufferPointer) {
        let bytes = Bytes.encoding { writer in
            writer.writeU64(Self.magic)
            writer.writeU32(version)
            writer.writeI32(identity.osd.rawValue)
            identity.cluster.encode(into: &writer)
            identity.store.encode(into: &writer)
            for value in [generation, incarnation, journalLength, capacity, position.lsn, position.offset] {
                writer.writeU64(value)
            }
            writer.writeU32(position.previous)
            writer.writeU64(commitPoint)
            writer.writeU64(nextObject)
            writer.writeU64(salt)
            writer.writeU64(deferredLength)
            writer.writeU64(prepared)
        }
        _ = buffer.initializeMemory(as: UInt8.self, repeating: 0)
        bytes.withUnsafeBytes { buffer.copyMemory(from: $0) }
        let checksum = Checksum.crc32c(UnsafeRawBufferPointer(rebasing: buffer[0..<4092]))
        buffer.storeBytes(of: checksum.littleEndian, toByteOffset: 4092, as: UInt32.self)
    }

    /// Nil if the block is not a valid superblock. Throws for a superblock of an unsupported format.
    package init?(_ block: UnsafeRawBufferPointer) throws(StoreError) {
        let checksum = UInt32(littleEndian: block.load(fromByteOffset: 4092, as: UInt32.self))
        guard checksum == Checksum.crc32c(UnsafeRawBufferPointer(rebasing: block[0..<4092])) else { return nil }
        var reader = ByteReader(Bytes(copying: block))
        do {
            guard try reader.readU64() == Self.magic else { return nil }
            let version = try reader.readU32()
            guard Self.readVersions.contains(version) else {
                throw version > Self.newestVersion
                    ? StoreError(
                        .newerFormat,
                        "store format \(version) is newer than \(Self.newestVersion), which this build reads: upgrade it"
                    )
                    : StoreError(
                        .olderFormat,
                        "store format \(version) is older than \(Self.newestVersion) and not one that this build reads: "
                            + "recreate this OSD from its peers")
            }
            self.version = max(version, Self.previousVersion)
            let osd = OSDID(try reader.readI32())
            let cluster = try UniqueID(from: &reader)
            identity = StoreIdentity(cluster: cluster, osd: osd, store: try UniqueID(from: &reader))
            generation = try reader.readU64()
            incarnation = try reader.readU64()
            journalLength = try reader.readU64()
            capacity = try reader.readU64()
            let lsn = try reader.readU64()
            position = JournalPosition(lsn: lsn, offset: try reader.readU64(), previous: try reader.readU32())
            commitPoint = try reader.readU64()
            nextObject = try reader.readU64()
            salt = try reader.readU64()
            deferredLength = version > 2 ? try reader.readU64() : 0
            prepared = version > 2 ? try reader.readU64() : journalLength
        } catch let error as StoreError {
            throw error
        } catch {
            return nil
        }
        guard journalLength >= StoreLimits.smallestJournal, journalLength <= StoreLimits.largestJournal,
            journalLength % UInt64(StoreLimits.unitSize) == 0, deferredLength <= StoreLimits.maxDeferredJournalBytes,
            deferredLength % UInt64(StoreLimits.unitSize) == 0
        else { return nil }
    }

    init(
        version: UInt32, identity: StoreIdentity, journalLength: UInt64, deferredLength: UInt64, prepared: UInt64,
        capacity: UInt64, salt: UInt64
    ) {
        self.version = version
        self.identity = identity
        generation = 1
        incarnation = 1
        self.journalLength = journalLength
        self.deferredLength = deferredLength
        self.prepared = min(prepared, journalLength + deferredLength)
        self.capacity = capacity
        self.salt = salt
        position = JournalPosition(lsn: 1, offset: 0, previous: 0)
        commitPoint = 0
        nextObject = 1
    }
}
