import ClientTestSupport
import Protocol
import RADOS
import Storage
import Wire

import RBD

/// Open images and commands that share a pool in memory. Images make progress only inside `use`, so everything runs
/// sequentially.
final class CloneBench: @unchecked Sendable {
    let bench = ImageBench(groups: 1)
    let cluster: MemoryCluster
    fileprivate let slot: PoolSlot
    private var open: [OpenClone] = []
    var images: Images { bench.images }

    /// The number of writes that copied up parent blocks while another client did so for the same object.
    var races = 0
    /// The copy-up writes in progress, by token and owner.
    fileprivate var fillings: [(owner: Int, token: UInt64, object: ObjectName)] = []
    /// Requests, by the layer they went to: -1 for the image itself.
    var requests: [Int] = []

    init(seed: UInt64) {
        cluster = MemoryCluster(seed: seed)
        slot = cluster.objecter.open(PoolID(1))!
        cluster.onCompleted = { [unowned self] token, reply in
            fillings.removeAll { $0.owner == Int(token.owner) && $0.token == token.value }
            open[Int(token.owner)].image.received(reply, token: token.value)
        }
    }

    func random(_ count: Int) -> Int { Int(cluster.generator.next() % UInt64(count)) }

    /// Small objects, striped or not.
    func randomLayout() throws -> ImageLayout {
        let order = UInt8(12 + random(4))
        guard random(2) == 0 else { return ImageLayout(order: order) }
        return try ImageLayout(
            order: order, stripeUnit: 4096 << UInt64(random(Int(order) - 11)), stripeCount: UInt64(1 + random(5)))
    }

    func open(_ name: Name, at snapshot: Name? = nil) async throws -> OpenClone {
        let cookie = 1 << 40 + UInt64(open.count)
        let (info, there) = try await MemoryPool.$client.withValue(7) {
            try await images.watch(name, at: snapshot, cookie: cookie)
        }
        let handle = OpenClone(info, at: there, cookie: cookie, owner: open.count, in: self)
        open.append(handle)
        return handle
    }

    /// Runs `body`, then completes all requests that it started.
    @discardableResult
    func use<Result>(_ body: () throws -> Result) rethrows -> Result {
        cluster.objects = bench.pool.objects
        defer {
            cluster.settle()
            bench.pool.objects = cluster.objects
        }
        return try body()
    }

    /// Makes all open images reread their headers.
    func refreshHeaders() {
        use { for handle in open where !handle.isClosed { handle.image.renew() } }
    }

    /// Switches the clients of a migrated image to the new image.
    func follow() async throws {
        for handle in open {
            guard let place = handle.place, !handle.isClosed else { continue }
            guard let name = try await images.name(of: place.id) else { continue }
            let (info, _) = try await MemoryPool.$client.withValue(7) {
                try await images.watch(name, cookie: handle.cookie)
            }
            use { handle.become(info) }
        }
    }

    /// The content of an image or of one of its snapshots.
    func content(_ name: Name, at snapshot: Name? = nil) async throws -> [UInt8]? {
        let handle = try await open(name, at: snapshot)
        let content = handle.content
        handle.close()
        return content
    }
}

/// An open image.
final class OpenClone: ImageObjects, @unchecked Sendable {
    private unowned let bench: CloneBench
    private let owner: Int
    private(set) var image: Image<OpenClone, Answer>!
    private(set) var isClosed = false
    let cookie: UInt64
    /// Where the image was moved to.
    private(set) var place: ImagePlace?
    private var next: ImageInfo?

    final class Answer: ImageReply {
        private(set) var outcome: ImageOutcome?
        private let count: Int
        init(_ count: Int) { self.count = count }

        func finish(_ outcome: ImageOutcome) {
            precondition(self.outcome == nil, "an operation was answered twice")
            self.outcome = outcome
        }

        /// What was read.
        var bytes: [UInt8]? {
            switch outcome {
            case .data(let data): data.array
            case .zeroes: [UInt8](repeating: 0, count: count)
            case .parts(let parts):
                parts.flatMap { part in
                    if case .data(let data) = part { data.array } else { [UInt8](repeating: 0, count: part.count) }
                }
            default: nil
            }
        }
    }

    init(_ info: ImageInfo, at snapshot: ImageSnapshot?, cookie: UInt64, owner: Int, in bench: CloneBench) {
        self.bench = bench
        self.owner = owner
        self.cookie = cookie
        image = Image(info, cookie: cookie, snapshot: snapshot, objects: self)
    }

    func submit(
        _ steps: [ObjectOperation], on object: ObjectName, scope: SnapshotScope, token: UInt64, isUrgent: Bool
    ) {
        submit(steps, on: object, layer: -1, scope, token)
    }

    func submit(
        _ steps: [ObjectOperation], on object: ObjectName, ofLayer layer: Int, scope: SnapshotScope, token: UInt64
    ) {
        submit(steps, on: object, layer: layer, scope, token)
    }

    private func submit(
        _ steps: [ObjectOperation], on object: ObjectName, layer: Int, _ scope: SnapshotScope, _ token: UInt64
    ) {
        bench.requests.append(layer)
        for case .call(let call) in steps {
            guard call.method == "take", let taken = try? BlockOwnership.decodeTakeInput(by: call.input),
                !taken.fillings.isEmpty
            else { continue }
            if bench.fillings.contains(where: { $0.owner != owner && $0.object == object }) { bench.races += 1 }
            bench.fillings.append((owner, token, object))
        }
        bench.cluster.objecter.submit(
            steps, on: object, in: bench.slot, scope: scope, token: RequestToken(owner: UInt32(owner), value: token))
    }

    var hasRoom: Bool { true }
    func sizeChanged(to size: ByteCount) {}
    func imageRemoved() {}
    func closed() {
        guard let next else { return isClosed = true }
        let old = image!
        (self.next, place) = (nil, nil)
        image = Image(next, cookie: cookie, objects: self)
        image.resume(for: old, header: next.header)
    }

    func moved(to place: ImagePlace) { self.place = place }

    /// Switches to the image that this one was moved to.
    func become(_ info: ImageInfo) {
        next = info
        image.close()
    }

    func write(_ offset: Int, _ data: [UInt8]) -> Answer {
        let answer = Answer(data.count)
        image.write(offset: UInt64(offset), data: Bytes(data), reply: answer)
        return answer
    }

    func read(_ offset: Int, _ count: Int) -> Answer {
        let answer = Answer(count)
        image.read(offset: UInt64(offset), length: count, reply: answer)
        return answer
    }

    func discard(_ offset: Int, _ count: Int) -> Answer {
        let answer = Answer(count)
        image.discard(offset: UInt64(offset), length: UInt64(count), reply: answer)
        return answer
    }

    /// Runs one operation to completion and returns its outcome.
    func ended(_ operation: ImageOperation) -> ImageOutcome {
        let answer = Answer(0)
        bench.use { image.begin(operation, reply: answer) }
        return answer.outcome!
    }

    /// The whole content of the image.
    var content: [UInt8]? {
        let answer = bench.use { read(0, Int(image.size)) }
        return answer.bytes
    }

    func close() { bench.use { image.close() } }
}
