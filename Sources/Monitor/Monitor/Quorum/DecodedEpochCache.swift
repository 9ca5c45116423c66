import ClusterMap
import Consensus
import Wire

/// A cache of epochs that were decoded ahead of the state machine. An epoch must apply to the map before it can be
/// agreed on, and the cache avoids decoding it twice.
struct DecodedEpochCache {
    private var known: [Epoch: [(agreed: Entry, entry: MapLogEntry)]] = [:]

    /// How many proposals for one epoch are kept: as many as there can be leaders. An older one is decoded again.
    private static let maxProposalsPerEpoch = ConsensusLimits.members

    /// Decodes a proposed or committed epoch that follows `map`.
    @discardableResult
    mutating func decodeCached(_ agreed: Entry, after map: OSDMap) throws(WireError) -> MapLogEntry {
        if let known = known[map.epoch.next]?.first(where: { $0.agreed == agreed }) { return known.entry }
        let entry = try MapLogEntry(agreed, after: map)
        insert(entry, agreed)
        return entry
    }

    /// Like `decodeCached`, for the epoch that is being committed.
    mutating func readAndForget(_ agreed: Entry, after map: OSDMap) throws(WireError) -> MapLogEntry {
        defer { known[map.epoch.next] = nil }
        return try decodeCached(agreed, after: map)
    }

    /// Keeps an epoch that was proposed here.
    mutating func insert(_ entry: MapLogEntry, _ agreed: Entry) {
        var others = known[entry.epoch] ?? []
        if others.count >= Self.maxProposalsPerEpoch { others.removeFirst() }
        others.append((agreed, entry))
        known[entry.epoch] = others
    }

    /// Drops all epochs but the next one, because only that can be proposed.
    mutating func forget(allBut next: Epoch) {
        if known.count > (known[next] == nil ? 0 : 1) { known = known.filter { $0.key == next } }
    }

    /// True when the state machine can handle the message. False if it comes too early, and will be requested again.
    /// Throws if it can never apply to the map.
    mutating func canHandle(_ message: ConsensusMessage, after map: OSDMap) throws(WireError) -> Bool {
        switch message {
        case .begin(let proposal, _) where proposal.epoch == map.epoch.next:
            try decodeCached(proposal.entry, after: map)
        case .promise(_, _, let accepted?) where accepted.epoch > map.epoch:
            // A new leader may have to continue with this entry.
            guard accepted.epoch == map.epoch.next else { return false }
            try decodeCached(accepted.entry, after: map)
        case .entries(let epoch, let entries) where epoch <= map.epoch:
            var map = map
            for entry in entries.dropFirst(Int(map.epoch.rawValue - epoch.rawValue)) {
                map = try decodeCached(entry, after: map).map
            }
        case .fetch(let epoch) where epoch < Epoch(1):
            throw WireError("a request for an epoch before the first map")
        default: break
        }
        return true
    }
}
