import KeyValueStore
import Storage
import Wire

/// An object that has lost the newest content of some of its blocks.
public struct DamagedObject: Hashable, Sendable {
    public var object: ObjectID
    /// Numbers of the blocks of 4 KiB in it, in order.
    public var blocks: [UInt64]
}

/// The data that was lost to a damaged journal or a truncated block file. It is computed once, at startup.
struct DamageReport {
    private(set) var objects: [DamagedObject] = []
    /// The keys that record the losses. Every startup reports the damage until they are removed.
    private(set) var lossKeys: [Bytes] = []

    init() {}

    /// Lists the damaged blocks by object. Candidates are the blocks that replay had to skip, and those beyond the end
    /// of a truncated file. Each is verified at its current location. A crash may undo a growth, but that affects only
    /// data that the journal still has.
    init(
        device: some BlockDevice, geometry: StoreGeometry, metadata: MetadataView<some KeyValueStore>,
        location: (UInt64) -> UInt64
    ) throws(StoreError) {
        var blocks: Set<UInt64> = [], end = UInt64.max
        try metadata.forEach(StoreKeys.lostTag) { key, _ throws(WireError) in
            blocks.insert(try StoreKeys.decodeNumber64(key))
            lossKeys.append(key)
        }
        try metadata.forEach(StoreKeys.truncationTag) { key, _ throws(WireError) in
            end = min(end, try StoreKeys.decodeNumber64(key))
            lossKeys.append(key)
        }
        guard !lossKeys.isEmpty else { return }
        var found: [UInt64: [UInt64]] = [:]
        let buffer = BlockBuffer(count: StoreLimits.blockSize)
        let decoder = FrameDecoder(geometry: geometry)
        func fetch(_ finalBlock: UInt64, into target: UnsafeMutableRawBufferPointer) -> Bool {
            device.failure(ofReading: location(finalBlock) * UInt64(StoreLimits.blockSize), into: target) == nil
        }
        try metadata.forEachUnit { unit, number, index in
            for within in 0..<StoreLimits.blocksPerUnit where unit.has(within) {
                let content: UnsafeRawBufferPointer?
                if let piece = unit.compressedPiece(of: within) {
                    guard piece.parts.contains(where: { geometry.blocks(of: $0).upperBound > end }) else { continue }
                    content = decoder.decode(within, of: piece, fetch: fetch)
                } else {
                    let finalBlock = geometry.finalBlock(of: within, in: unit)
                    guard finalBlock >= end || blocks.contains(finalBlock) else { continue }
                    content = fetch(finalBlock, into: buffer.bytes) ? UnsafeRawBufferPointer(buffer.bytes) : nil
                }
                let block = UnitRecord.blockNumber(index, within)
                let checksum = unit.checksums[within] ^ UnitRecord.seed(object: number, block: block)
                if content.map({ Checksum.crc32c($0) }) != checksum { found[number, default: []].append(block) }
            }
        }
        guard !found.isEmpty else { return }
        try metadata.forEach(StoreKeys.objectTag) { key, value throws(WireError) in
            guard let blocks = found[try ObjectRecord(value).number] else { return }
            objects.append(DamagedObject(object: try StoreKeys.objectID(key), blocks: blocks.sorted()))
        }
    }
}
