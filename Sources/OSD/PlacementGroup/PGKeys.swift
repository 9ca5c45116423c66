import Protocol
import Storage
import Wire

/// How a placement group's own state is kept, as keys of the PG in the store:
///
/// | key | value |
/// |---|---|
/// | `e` | how many of the lowest bits of their hashes the copy's objects share (1 byte): see `ObjectRange.groupKey` |
/// | `i` | the encoded `PGInfo`; its `lastUpdate` may be older than the end of the log, which prevails |
/// | `l` + version (12 bytes, big-endian) | a `LogEntry`; in version order |
/// | `m` + encoded object | a `MissingObject` |
/// | `r` + version (12 bytes, big-endian) | the requests that left the log when it was trimmed to that version |
/// | `s` + snapshot (8 bytes, big-endian) + reversed hash (big-endian) + clone | empty: the clone serves the snapshot |
/// | `t` + snapshot (8 bytes, big-endian) | the last number of a run of snapshots of which this copy has nothing left |
/// | `v` | the `ScrubRecord` |
/// | `x` + encoded object | an `InconsistentObject` |
/// | `y` + encoded head | its part of the `ChangeHistory`; from level 12 |
///
/// Keys that describe the current state of objects change only in the transaction that changes those objects.
enum PGKeys {
    static let info = Bytes("i")
    static let logStart = Bytes("l")
    static let logEnd = Bytes("m")
    static let missingStart = Bytes("m")
    static let missingEnd = Bytes("n")

    static let requestsStart = Bytes("r")
    static let requestsEnd = Bytes("s")

    static let scrub = Bytes("v")
    static let scrubEnd = Bytes("w")
    static let inconsistentStart = Bytes("x")
    static let inconsistentEnd = Bytes("y")
    static let historyStart = Bytes("y")
    static let historyEnd = Bytes("z")

    /// Removes one key.
    static func removal(of key: Bytes, in pg: PGID) -> Transaction.Operation {
        .removePGKeys(pg, from: key, to: Bytes(key.array + [0]))
    }

    static func logKey(_ version: Version) -> Bytes { key("l", version) }
    static func requests(_ version: Version) -> Bytes { key("r", version) }

    /// Equivalent to `key == logKey(version)`, without an allocation.
    static func isLogKey(_ key: Bytes, of version: Version) -> Bool {
        key.count == versionKeyLength
            && key.withUnsafeBytes { key in
                key[0] == UInt8(ascii: "l")
                    && key.loadUnaligned(fromByteOffset: 1, as: UInt32.self) == version.epoch.rawValue.bigEndian
                    && key.loadUnaligned(fromByteOffset: 5, as: UInt64.self) == version.counter.bigEndian
            }
    }

    /// Bytes of a key that names a version.
    private static let versionKeyLength = 1 + Version.encodedSize

    private static func key(_ letter: Unicode.Scalar, _ version: Version) -> Bytes {
        .encoding(capacity: versionKeyLength) { write(letter, version, into: &$0) }
    }

    private static func write(_ letter: Unicode.Scalar, _ version: Version, into writer: inout ByteWriter) {
        writer.writeU8(UInt8(ascii: letter))
        writer.writeU32(version.epoch.rawValue.byteSwapped)
        writer.writeU64(version.counter.byteSwapped)
    }

    static func entry(_ batch: PGLog.DupBatch) -> KeyValue {
        KeyValue(
            requests(batch.upTo),
            .encoding(capacity: 40 * batch.requests.count + 8) { writer in
                writer.writeArray(batch.requests) { $1.encode(into: &$0) }
            })
    }

    static func requests(from value: Bytes) throws(WireError) -> [RecordedRequest] {
        var reader = ByteReader(value)
        return try reader.readArray(atMost: PGLimits.requests) { r throws(WireError) in
            try RecordedRequest(from: &r)
        }
    }

    /// The version in a key built by `requests` or `logKey`.
    static func decodeVersion(_ key: Bytes) throws(WireError) -> Version {
        var reader = ByteReader(key)
        _ = try reader.readU8()
        let epoch = Epoch(try reader.readU32().byteSwapped)
        return Version(epoch: epoch, counter: try reader.readU64().byteSwapped)
    }

    /// The first key after that of `version`.
    static func logKeyAfter(_ version: Version) -> Bytes {
        logKey(Version(epoch: version.epoch, counter: version.counter + 1))
    }

    static let snapsStart = Bytes("s")
    static let snapsEnd = Bytes("t")
    static let trimmedStart = Bytes("t")
    static let trimmedEnd = Bytes("u")

    /// The index entries of a snapshot are between this key and that of the next snapshot.
    static func snapIndexKey(_ snap: UInt64) -> Bytes {
        .encoding(capacity: 9) { writer in
            writer.writeU8(UInt8(ascii: "s"))
            writer.writeU64(snap.byteSwapped)
        }
    }

    static func snapIndexKey(_ snap: SnapID, _ clone: ObjectID) -> Bytes {
        .encoding(capacity: 80) { writer in
            writer.writeU8(UInt8(ascii: "s"))
            writer.writeU64(snap.rawValue.byteSwapped)
            writer.writeU32(clone.reversedHash.byteSwapped)
            clone.encode(into: &writer)
        }
    }

    /// The snapshot and the clone of a key of the index.
    static func clone(ofIndex key: Bytes) throws(WireError) -> (snap: SnapID, clone: ObjectID) {
        var reader = ByteReader(key)
        _ = try reader.readU8()
        let snap = SnapID(try reader.readU64().byteSwapped)
        _ = try reader.readU32()
        return (snap, try ObjectID(from: &reader))
    }

    static func trimmed(_ first: UInt64) -> Bytes {
        .encoding(capacity: 9) { writer in
            writer.writeU8(UInt8(ascii: "t"))
            writer.writeU64(first.byteSwapped)
        }
    }

    static func trimmed(_ run: ClosedRange<UInt64>) -> KeyValue {
        KeyValue(trimmed(run.lowerBound), .encoding(capacity: 8) { $0.writeU64(run.upperBound) })
    }

    /// The range of snapshots in a key-value pair built by `trimmed`.
    static func trimmedRange(_ pair: KeyValue) throws(WireError) -> ClosedRange<UInt64> {
        var key = ByteReader(pair.key)
        _ = try key.readU8()
        let first = try key.readU64().byteSwapped
        var value = ByteReader(pair.value)
        let last = try value.readU64()
        guard first > 0, first <= last, last <= SnapID.last.rawValue else {
            throw WireError("snapshots \(first) to \(last) are not a range")
        }
        return first...last
    }

    static func missing(_ object: ObjectID) -> Bytes {
        Bytes.encoding(capacity: 64) { writer in
            writer.writeU8(UInt8(ascii: "m"))
            object.encode(into: &writer)
        }
    }

    static func inconsistentKey(_ object: ObjectID) -> Bytes {
        Bytes.encoding(capacity: 64) { writer in
            writer.writeU8(UInt8(ascii: "x"))
            object.encode(into: &writer)
        }
    }

    static func entry(_ range: ObjectRange) -> KeyValue { KeyValue(ObjectRange.groupKey, range.encoded) }

    static func entry(_ record: ScrubRecord) -> KeyValue {
        KeyValue(scrub, .encoding(capacity: 80) { record.encode(into: &$0) })
    }

    static func entry(_ found: InconsistentObject) -> KeyValue {
        KeyValue(inconsistentKey(found.object), .encoding(capacity: 512) { found.encode(into: &$0) })
    }

    static func entry(_ info: PGInfo) -> KeyValue {
        KeyValue(Self.info, .encoding(capacity: 80) { info.encode(into: &$0) })
    }

    /// Encodes key and value in one allocation, because every write has a log entry.
    static func entry(_ entry: LogEntry) -> KeyValue {
        let both = Bytes.encoding(capacity: 176) { writer in
            write("l", entry.version, into: &writer)
            entry.encode(into: &writer)
        }
        return KeyValue(both[0..<versionKeyLength], both[versionKeyLength..<both.count])
    }

    static func entry(_ missing: MissingObject) -> KeyValue {
        KeyValue(self.missing(missing.object), .encoding(capacity: 96) { missing.encode(into: &$0) })
    }
}
