import CSIVolumes
import CSIWire
import ClientTestSupport
import GRPC
import Protocol
import RADOS
import RBD
import Synchronization
import Testing
import Wire

import CSIController

/// A cluster with one pool in memory. It has one PG, so that requests have a fixed order.
final class MemoryVolumeCluster: VolumeCluster {
    let pool: MemoryPool
    private let lastID = Atomic<UInt64>(0)

    init(level: FormatLevel) { pool = MemoryPool(groups: 1, level: level) }

    var images: Images {
        Images(
            pool: pool, drawID: { self.lastID.add(1, ordering: .relaxed).newValue },
            now: { Timestamp(seconds: 1, nanoseconds: 2) }, pause: { _ in })
    }

    func clusterID() -> String { String(repeating: "c", count: 36) }
    func poolNames() -> [PoolID: Name] { [pool.id: pool.name] }
    func store(ofPool name: Name, namespace: Name) -> ImageStore { images.store }
    func quotaProblem(ofPool id: PoolID) -> String? { nil }
    func fullPools() -> [PoolID: FullPool] { [:] }
    func availableBytes(inPool name: Name) -> UInt64 { 1 << 40 }
}

/// A controller on such a cluster, with short forms of its calls.
struct ControllerBench {
    static let block = VolumeCapability(accessType: .block, accessMode: .singleNodeWriter)

    let cluster: MemoryVolumeCluster
    let controller: VolumeController

    var pool: MemoryPool { cluster.pool }
    var images: Images { cluster.images }

    init(_ cluster: MemoryVolumeCluster = MemoryVolumeCluster(level: .newest)) async throws {
        self.cluster = cluster
        controller = try await VolumeController(cluster: cluster, place: .standard) { _ in }
    }

    @discardableResult
    func create(_ name: String, from source: VolumeContentSource? = nil) async throws -> String {
        let request = CreateVolumeRequest(
            name: name, capacityRange: CapacityRange(requiredBytes: 4096, limitBytes: 4096), capabilities: [Self.block],
            parameters: ["rbd_qos_iops_limit": "100"], contentSource: source)
        return try await controller.createVolume(request).volumeID
    }

    func delete(_ id: String) async throws { try await controller.deleteVolume(DeleteVolumeRequest(volumeID: id)) }

    @discardableResult
    func snapshot(_ id: String, _ name: String = "s") async throws -> String {
        try await controller.createSnapshot(CreateSnapshotRequest(sourceVolumeID: id, name: name)).snapshotID
    }

    func deleteSnapshot(_ id: String) async throws {
        try await controller.deleteSnapshot(DeleteSnapshotRequest(snapshotID: id))
    }

    @discardableResult
    func attach(_ id: String) async throws -> UInt64 {
        let request = ControllerPublishVolumeRequest(volumeID: id, nodeID: "node", capability: Self.block)
        let context = try await controller.publishVolume(request)
        return try #require(context[PublishContext.attachment].flatMap { UInt64($0) })
    }

    func detach(_ id: String) async throws {
        try await controller.unpublishVolume(ControllerUnpublishVolumeRequest(volumeID: id))
    }

    /// Creates the volume `a` with one data object.
    func createWithData() async throws -> String {
        let id = try await create("a")
        try await pool.perform([.write(offset: 0, data: Bytes("data"))], on: try await images.info("a").object(at: 0))
        return id
    }

    /// Replaces a volume by a restored snapshot of it, again and again. The volumes are named 1, 2, and so on.
    func restore(_ id: String, times: Int) async throws -> String {
        var id = id
        for number in 1...times {
            let saved = try await snapshot(id)
            try await delete(id)
            id = try await create("\(number)", from: .snapshot(id: saved))
            try await deleteSnapshot(saved)
        }
        return id
    }

    /// Runs a call until its request with this number, as if the process died there. False if it has ended before.
    func interrupt(before step: Int, _ call: () async throws -> Void) async -> Bool {
        pool.begin(stopsBefore: step)
        do { try await call() } catch { #expect((error as? RPCError)?.isFinal == false, "step \(step): \(error)") }
        let wasInterrupted = pool.requests == step
        pool.begin()
        var objects = pool.objects
        for id in objects.objects.keys { objects.objects[id]?.watchers = [] }
        pool.objects = objects
        return wasInterrupted
    }

    /// The objects with their keys, without ids. Leases are left out, since they end with their watches.
    var contents: [[String]] {
        func kind(_ text: [UInt8]) -> String {
            String(decoding: text.prefix { $0 != UInt8(ascii: "0") }, as: UTF8.self)
        }
        return pool.objects.objects.filter { !$1.omap.isEmpty || !$1.data.isEmpty }.map { id, object in
            [kind(id.name.bytes)]
                + object.omap.keys.filter { $0 != ImageNaming.changing }.map { kind($0.array) }.sorted()
        }.sorted { $0.lexicographicallyPrecedes($1) }
    }

    func code(_ call: () async throws -> Void) async -> RPCError.Code? {
        await #expect(throws: RPCError.self) { try await call() }?.code
    }
}
