import ClusterMap
import Protocol
import RADOS
import Storage
import Synchronization
import Wire

/// A pool in memory for administrative commands. Every request completes at once. It can simulate a crash of the caller
/// before its n-th request, or run other code before a request.
public final class MemoryPool: ObjectPool {
    private struct State {
        var objects = MemoryObjects()
        var snapshots = PoolSnapshots()
        var blocklist: Set<UInt64> = []
        var requests = 0
        var stopsBefore: Int?
        var hook: (before: Int, body: @Sendable () async -> Void)?
    }

    /// The client instance that sends requests.
    @TaskLocal public static var client: UInt64 = 1
    /// The client's name as OSDs see it.
    @TaskLocal public static var clientName = "test"

    private let state = Mutex(State())
    public let name: Name
    public let id: PoolID
    public let namespace: Name
    public let level: FormatLevel
    private let groups: UInt32
    private let others = Mutex<[MemoryPool]>([])
    /// The time of the OSDs in nanoseconds since 1970; nil if their clock does not advance.
    private let clock: (@Sendable () -> UInt64)?

    public init(
        groups: UInt32 = 4, name: Name = "rbd", id: PoolID = PoolID(1), namespace: Name = "",
        level: FormatLevel = .newest, clock: (@Sendable () -> UInt64)? = nil
    ) {
        self.level = level
        (self.groups, self.name, self.id, self.namespace, self.clock) = (groups, name, id, namespace, clock)
    }

    /// Makes two pools part of one cluster. A namespace counts as a pool.
    public func joinCluster(_ other: MemoryPool) {
        others.withLock { $0.append(other) }
        other.others.withLock { $0.append(self) }
    }

    public func neighbour(_ id: PoolID, namespace: Name) async throws(RADOSError) -> any ObjectPool {
        let all = others.withLock { $0 } + [self]
        guard let found = all.first(where: { $0.id == id && $0.namespace == namespace }) else {
            throw RADOSError(errno: 2, "pool \(id) does not exist")
        }
        return found
    }

    public func number(ofPool name: Name) async throws(RADOSError) -> PoolID {
        guard let found = (others.withLock { $0 } + [self]).first(where: { $0.name == name }) else {
            throw RADOSError(errno: 2, "pool '\(name)' does not exist")
        }
        return found.id
    }

    public var objects: MemoryObjects {
        get { state.withLock { $0.objects } }
        set { state.withLock { $0.objects = newValue } }
    }

    /// Requests since the last `begin`.
    public var requests: Int { state.withLock { $0.requests } }

    /// Resets the request count. Requests from number `stopsBefore` on fail.
    public func begin(stopsBefore: Int? = nil) {
        state.withLock {
            $0.requests = 0
            $0.stopsBefore = stopsBefore
            $0.hook = nil
        }
    }

    /// Runs `body` before request number `before`.
    public func interpose(before: Int, _ body: @escaping @Sendable () async -> Void) {
        state.withLock {
            $0.requests = 0
            $0.stopsBefore = nil
            $0.hook = (before, body)
        }
    }

    public func id(of object: ObjectName) -> ObjectID {
        ObjectID(pool: PoolID(1), hash: MemoryMap.hash(of: object), name: object)
    }

    public func groupCount() async throws(RADOSError) -> UInt32 { groups }

    /// The snapshots as the monitors know them.
    public var snapshots: PoolSnapshots { state.withLock { $0.snapshots } }

    public func perform(
        _ steps: [ObjectOperation], on object: ObjectName, in scope: SnapshotScope
    ) async throws(RADOSError) -> [Bytes] {
        let id = id(of: object)
        return try await perform(steps, on: id, seed: Pool.stableModulo(id.hash, groups), scope)
    }

    public func createSnapshot() async throws(RADOSError) -> SnapID {
        let snap = try await send { $0.create() }
        guard let snap else { throw RADOSError(errno: 28, "no more snapshots", isAnswer: true) }
        return snap
    }

    public func removeSnapshot(_ snap: SnapID) async throws(RADOSError) {
        guard try await send({ $0.remove(snap) }) else { throw RADOSError(errno: 2, "no snapshot", isAnswer: true) }
    }

    public func client() async throws(RADOSError) -> UInt64 { Self.client }

    public func blocklist(_ client: UInt64, seconds: UInt64) async throws(RADOSError) {
        state.withLock { state in
            state.blocklist.insert(client)
            for id in state.objects.objects.keys {
                state.objects.objects[id]?.watchers.removeAll { $0.client == client }
            }
        }
    }

    public func isBlocklisted(_ client: UInt64) async -> Bool { state.withLock { $0.blocklist.contains(client) } }

    /// A command to the monitors counts as a request.
    private func send<Answer: Sendable>(
        _ body: @Sendable (inout PoolSnapshots) -> Answer
    ) async throws(RADOSError) -> Answer {
        let answer = state.withLock { state -> Answer? in
            if let limit = state.stopsBefore, state.requests >= limit { return nil }
            state.requests += 1
            return body(&state.snapshots)
        }
        guard let answer else { throw RADOSError(errno: 5, "stopped") }
        return answer
    }

    public func list(
        from position: ListingPosition, prefix: Bytes, at snap: SnapID
    ) async throws(RADOSError) -> ObjectListing {
        try await list(from: position, prefix: prefix, in: SnapshotScope(snap: snap))
    }

    public func list(
        from position: ListingPosition, prefix: Bytes, changedSince snaps: SnapContext
    ) async throws(RADOSError) -> ObjectListing {
        try await list(from: position, prefix: prefix, in: SnapshotScope(snap: .none, context: snaps))
    }

    private func list(
        from position: ListingPosition, prefix: Bytes, in scope: SnapshotScope
    ) async throws(RADOSError) -> ObjectListing {
        let seed = position.seed(of: groups)
        let step = position.step(seed, of: groups, in: PoolID(1), prefix: prefix, limit: 3)
        let id = ObjectID(pool: PoolID(1), hash: seed, name: ObjectName("group"))
        let outputs = try await perform([step], on: id, seed: seed, scope)
        guard let listing = try? ObjectListing(decoding: outputs[0], of: seed, in: PoolID(1), from: position) else {
            throw RADOSError(errno: 5, "a listing that cannot be decoded")
        }
        return listing
    }

    private func perform(
        _ steps: [ObjectOperation], on id: ObjectID, seed: UInt32, _ scope: SnapshotScope
    ) async throws(RADOSError) -> [Bytes] {
        let hook = state.withLock { state -> (@Sendable () async -> Void)? in
            guard let hook = state.hook, hook.before == state.requests else { return nil }
            state.hook = nil
            return hook.body
        }
        await hook?()
        let result = state.withLock { state -> (errno: Int32, outputs: [Bytes])? in
            if let limit = state.stopsBefore, state.requests >= limit { return nil }
            state.requests += 1
            if state.blocklist.contains(Self.client) { return (Errno.blocklisted, []) }
            if let clock { state.objects.wallNanoseconds = clock() }
            return state.objects.execute(
                steps, on: id, group: (seed, groups), client: Self.client, name: Self.clientName, at: scope.snap,
                context: scope.context)
        }
        guard let result else { throw RADOSError(errno: 5, "stopped") }
        guard result.errno == 0 else {
            throw RADOSError(errno: result.errno, "errno \(result.errno)", isAnswer: true)
        }
        return steps.contains { $0.isWrite } ? result.outputs.map { _ in .empty } : result.outputs
    }
}

extension MemoryPool: ClusterClock {
    /// If the OSDs have no clock, any time is accepted.
    package func confirm(_ seconds: UInt64) async throws(RADOSError) {
        guard let own = clock.map({ $0() / 1_000_000_000 }), max(own, seconds) - min(own, seconds) > 30 else { return }
        throw RADOSError(errno: 62, "the clock is wrong", isAnswer: true)
    }
}
