import ClusterMap
import Protocol
import Storage
import Wire

/// Sends the primary's requests to the OSDs that have shards, and tracks which OSDs these are and whether they have
/// space.
///
/// Each completion runs at most once, and never after `cancel`.
final class ShardClient<Host: PGHost>: ErasurePart<Host> {
    private var shardCalls = ShardCalls()
    /// Shard holders that have reported that they are full.
    private var full: Set<OSDID> = []
    /// Shard holders that had no space to rebuild a lost shard. They stay listed until a shard scan finds all shards in
    /// place.
    private var awaitingSpace: Set<OSDID> = []
    /// OSDs that have reported shards of the PG, although the map gives them none.
    private var strays: Set<OSDID> = []

    /// True while a new base would survive the loss of one more shard holder.
    var hasEnoughShardHolders: Bool { shardHolders.count { $0 != .none } > parts.scheme.dataShards }

    /// True if each position has an OSD of its own. Some rules give one OSD two positions.
    var hasAllShardHolders: Bool {
        !shardHolders.contains(.none) && Set(shardHolders).count == shardHolders.count
    }

    /// The shard holders, followed by the other OSDs that are up and may have shards.
    var possibleHolders: [OSDID] {
        let others = strays.union(intervals.formerShardHolders.keys).union([me]).subtracting(shardHolders)
        return shardHolders.filter { $0 != .none } + others.filter(host.isUp).sorted()
    }

    /// OSDs that may have shards, and are down.
    var downShardHolders: [OSDID] { intervals.formerShardHolders.keys.filter { !host.isUp($0) }.sorted() }

    // MARK: Requests

    func send(_ osd: OSDID, _ request: ShardRequest, then completion: @escaping (ShardReply?) -> Void = { _ in }) {
        let call = ShardCalls.Call(osd: osd, request: request, since: host.nowMilliseconds, completion: completion)
        transmit(call, number: shardCalls.add(call))
    }

    /// Sends requests, and passes on their replies in the same order.
    func send(_ requests: [(OSDID, ShardRequest)], then completion: @escaping ([ShardReply?]) -> Void) {
        guard !requests.isEmpty else { return completion([]) }
        var (replies, awaited) = ([ShardReply?](repeating: nil, count: requests.count), requests.count)
        for (index, (osd, request)) in requests.enumerated() {
            send(osd, request) { reply in
                (replies[index], awaited) = (reply, awaited - 1)
                if awaited == 0 { completion(replies) }
            }
        }
    }

    private func transmit(_ call: ShardCalls.Call, number: UInt32) {
        host.send(
            PGMessage(group: id, interval: interval, body: .shards(.request(number, call.request))), to: call.osd)
    }

    // MARK: Events

    func resendShardRequests(to osd: OSDID) {
        for (number, call) in shardCalls.all(where: { $0.osd == osd }) { transmit(call, number: number) }
    }

    /// Stops waiting for strays that are down or too slow.
    func endUnansweredCalls() {
        let now = host.nowMilliseconds
        let unanswered = shardCalls.all { call in
            !shardHolders.contains(call.osd) && !members.contains(call.osd)
                && (!host.isUp(call.osd) || now - call.since >= ShardLimits.strayTimeout)
        }
        if !unanswered.isEmpty { parts.baseSalvager.markSearchUncertain() }
        for (number, call) in unanswered { shardCalls.takeCall(number, to: call.osd)?.completion(nil) }
    }

    func received(_ reply: ShardReply, number: UInt32, from osd: OSDID) {
        shardCalls.takeCall(number, to: osd)?.completion(reply)
    }

    /// Returns false if the stray was already known.
    func addStray(_ osd: OSDID) -> Bool { strays.insert(osd).inserted }

    func cancel() {
        (full, awaitingSpace, strays) = ([], [], [])
        shardCalls.removeAll()
    }

    // MARK: Space

    var hasFullShardHolder: Bool { !full.isEmpty }

    func isAwaitingSpace(_ osd: OSDID) -> Bool { awaitingSpace.contains(osd) }
    func markAwaitingSpace(_ osd: OSDID) { awaitingSpace.insert(osd) }
    func clearAwaitingSpace() { awaitingSpace = [] }

    func recordFullness(ofShardHolder osd: OSDID, isFull: Bool) {
        guard osd != me, shardHolders.contains(osd) else { return }
        if isFull { full.insert(osd) } else { full.remove(osd) }
    }
}
