import ClientTestSupport
import Protocol
import RADOS
import RBD
import Synchronization
import Testing
import Wire

/// A pool in memory and its images. Ids count from 1, so that tests are reproducible.
struct ImageBench {
    let pool: MemoryPool
    let images: Images

    /// With one PG, commands that iterate over objects send their requests sequentially.
    init(groups: UInt32 = 4) {
        let next = Counter()
        pool = MemoryPool(groups: groups)
        images = Images(
            pool: pool, drawID: { next.next() }, now: { Timestamp(seconds: 1, nanoseconds: 2) }, pause: { _ in })
    }

    /// All objects except the directory, which stays even when empty.
    var objects: [String] { pool.objects.names.filter { $0 != "rbd_directory" } }

    var directory: [String] {
        (pool.objects.object("rbd_directory")?.omap.keys.map { String($0) } ?? []).sorted()
    }

    /// Expires all watches, as after a client crash.
    func expireWatches() {
        var objects = pool.objects
        for id in objects.objects.keys { objects.objects[id]?.watchers = [] }
        pool.objects = objects
    }

    func putData(_ info: ImageInfo, _ numbers: [UInt64]) async throws {
        let prefix = Array(info.header.objectPrefix.utf8)
        for number in numbers {
            _ = try await pool.perform(
                [.write(offset: 0, data: Bytes(repeating: 7, count: 8192))],
                on: ImageNaming.dataObject(prefix: prefix, number: number))
        }
    }

    /// Expects exactly one image with this name and size, and no other objects.
    func expectOnly(_ name: Name, size: UInt64, _ comment: String) async throws {
        let info = try await images.info(name)
        #expect(info.header.size.rawValue == size, "\(comment)")
        #expect(objects == ["rbd_header.\(info.id)", "rbd_id.\(name)"], "\(comment)")
        #expect(directory == ["id_\(info.id)", "name_\(name)"], "\(comment)")
        #expect(try await images.list() == [name], "\(comment)")
    }

    func expectNothing(_ comment: String) async throws {
        #expect(objects == [] && directory == [], "\(comment): \(objects) \(directory)")
        #expect(try await images.list() == [], "\(comment)")
    }
}

final class Counter: Sendable {
    private let value = Mutex<UInt64>(0)
    func next() -> UInt64 {
        value.withLock {
            $0 += 1
            return $0
        }
    }
}

extension ImageInfo {
    /// A copy with another name.
    func named(_ name: Name) -> ImageInfo {
        var info = self
        info.name = name
        return info
    }
}

extension Images {
    /// Registers a session in the image's header, as opening the image does.
    func watch(_ name: Name, at snapshot: Name? = nil, cookie: UInt64, as record: Bytes? = nil) async throws(RBDError)
        -> (ImageInfo, ImageSnapshot?)
    {
        try await SessionRegistry(store).watch(name, at: snapshot, cookie: cookie, as: record)
    }
}
