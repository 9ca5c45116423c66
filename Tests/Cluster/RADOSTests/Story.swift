import ClientTestSupport
import ClusterMap
import Protocol
import RADOS
import Wire

/// An objecter on a pool of one PG, with its effects recorded as lines of text.
final class Story: ObjecterEnvironment {
    typealias Map = MemoryMap
    var objecter: Objecter<Story>!
    var slot: PoolSlot!
    var current = MemoryMap(
        epoch: Epoch(1), pools: [MemoryMap.pool(groups: 1)], acting: [0: [OSDID(1), OSDID(2), OSDID(3)]])
    var lines: [String] = []
    var count: UInt64 = 0
    /// The client instances for which requests were sent.
    var instances: [UInt64] = []

    init() {
        objecter = Objecter(client: 1, environment: self)
        objecter.mapChanged(to: current)
        slot = objecter.open(PoolID(1))
    }

    func submit(
        _ name: String, _ steps: [ObjectOperation] = [.stat], isUrgent: Bool = false, as run: UInt64? = nil
    ) {
        count += 1
        objecter.submit(
            steps, on: ObjectName(name), in: slot, token: RequestToken(owner: 0, value: count), isUrgent: isUrgent,
            as: run)
    }

    func map(epochs: UInt32 = 1, _ change: (inout MemoryMap) -> Void) {
        current.epoch = Epoch(current.epoch.rawValue + epochs)
        change(&current)
        objecter.mapChanged(to: current)
    }

    func reply(_ number: UInt64, from osd: Int32, errno: Int32 = 0) {
        objecter.received(OperationReply(number: number, outcome: .done(errno: errno)), from: OSDID(osd))
    }

    func misdirect(_ number: UInt64, from osd: Int32, epoch: UInt32) {
        objecter.received(OperationReply(number: number, outcome: .misdirected(Epoch(epoch))), from: OSDID(osd))
    }

    func send(_ request: OperationRequest, to osd: OSDID) {
        instances.append(request.id.client)
        lines.append("\(request.id.number) → \(osd) @\(request.epoch)" + (request.isForReplica ? " replica" : ""))
    }

    func wantRetry() { lines.append("want retry") }

    func wantMap(atLeast epoch: Epoch) { lines.append("want map \(epoch)") }

    func watchForgotten(cookie: UInt64) { lines.append("renew \(cookie)") }

    func completed(_ token: RequestToken, _ reply: OperationReply) {
        guard case .done(let errno) = reply.outcome else { return }
        lines.append("done \(token.value): \(errno)")
    }
}
