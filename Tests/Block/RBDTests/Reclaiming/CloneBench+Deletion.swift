import ClientTestSupport
import Protocol
import RADOS
import RBD
import Testing
import Wire

/// Short forms for tests of deleted parents.
extension CloneBench {
    var pool: MemoryPool { bench.pool }

    /// The content of blocks that are each filled with one byte.
    static func blocks(_ bytes: [UInt8]) -> [UInt8] { bytes.flatMap { [UInt8](repeating: $0, count: 4096) } }

    func write(_ name: Name, block: Int, _ bytes: [UInt8]) async throws {
        let handle = try await open(name)
        #expect(use { handle.write(block * 4096, Self.blocks(bytes)) }.outcome == .done)
        handle.close()
    }

    func clone(
        _ parent: Name, at snapshot: Name = "s", to name: Name, layout: ImageLayout = ImageLayout(order: 14),
        wholeObjects: Bool = false
    ) async throws {
        var options = ImageOptions(layout: layout)
        options.clonesWholeObjects = wholeObjects
        try await images.clone(snapshot, of: parent, to: name, in: images, options: options)
    }

    /// Deletes an image that stays in the trash for its snapshots and clones. Returns its last state.
    @discardableResult
    func delete(_ name: Name) async throws -> ImageInfo {
        let info = try await images.info(name)
        try await VolumeImages(images.store).beginDeletion(of: info, keptUntil: nil)
        try await VolumeImages(images.store).finishDeletion(ofID: info.id)
        return info
    }

    /// Returns the errors.
    func reclaim() async -> [RBDError] {
        do { return await DeletedParents(images.store).reclaim(try await images.trash().map(\.id)) } catch {
            return [error]
        }
    }

    /// Frees data until the request with this number, as if the process died there. False if it has ended before.
    func reclaim(crashingBefore step: Int) async -> Bool {
        pool.begin(stopsBefore: step)
        let hasFailed = await !reclaim().isEmpty
        pool.begin()
        bench.expireWatches()
        return hasFailed
    }

    /// The number of blocks with data in the heads of the objects whose names have this prefix.
    func storedBlocks(_ prefix: String = ImageNaming.dataMark) -> Int {
        pool.objects.objects.filter { $0.key.name.description.hasPrefix(prefix) }.values.reduce(0) { sum, object in
            sum + SparseData(Bytes(object.data), at: 0).extents.reduce(0) { $0 + Int($1.length + 4095) / 4096 }
        }
    }

    func storedBlocks(of info: ImageInfo) -> Int { storedBlocks(info.header.objectPrefix) }
}
