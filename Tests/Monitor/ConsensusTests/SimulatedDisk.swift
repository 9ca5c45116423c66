import Consensus
import Wire

/// A member's disk: writes reach it in order, and a power cut leaves a beginning of them that has at least what was flushed.
struct SimulatedDisk {
    /// What a store has after some writes.
    struct Content {
        var state: ConsensusState
        /// Everything that was decided, from the first epoch on.
        var log: [Entry] = []

        var history: [UInt64] { log.map { SimulatedDisk.number($0.value) } }
    }

    enum Write {
        case record(ConsensusWrite.Record, words: [MemberID: PromiseWatermark])
        case commit(Entry)
    }

    private(set) var durable: Content
    /// With all writes.
    private(set) var newest: Content
    private var writes: [Write] = []
    /// Writes whose flush is done, all time.
    private var flushed = 0
    private(set) var count = 0

    /// One with epoch 1, which is there from the beginning. Without members it learns from others who decides.
    init(first: Entry, members: Members? = nil) {
        durable = Content(state: ConsensusState(committed: Epoch(1), members: members), log: [first])
        newest = durable
    }

    /// What a copy has that is made now.
    var copy: SimulatedDisk {
        var copy = self
        (copy.newest, copy.writes, copy.flushed, copy.count) = (durable, [], 0, 0)
        return copy
    }

    /// What the member has said at most while this was all that its disk had.
    var word: PromiseWatermark {
        let state = durable.state
        return PromiseWatermark(
            promised: max(state.promised, state.accepted?.ballot ?? .none),
            accepted: max(state.committed, state.accepted?.epoch ?? .none))
    }

    mutating func write(_ write: Write) {
        writes.append(write)
        count += 1
        Self.apply(write, to: &newest)
    }

    /// The first `count` writes of all time would survive.
    mutating func flush(_ count: Int) {
        guard count > flushed else { return }
        for write in writes.prefix(count - flushed) { Self.apply(write, to: &durable) }
        writes.removeFirst(count - flushed)
        flushed = count
    }

    mutating func cutPower(using random: inout SeededGenerator) {
        flush(flushed + Int.random(in: 0...writes.count, using: &random))
        writes = []
        count = flushed
        newest = durable
    }

    private static func apply(_ write: Write, to content: inout Content) {
        switch write {
        case .record(let record, let words):
            content.state.words = words
            switch record {
            case .promise(let ballot): content.state.promised = ballot
            case .accept(let accepted):
                content.state.promised = accepted.ballot
                content.state.accepted = accepted
            }
        case .commit(let entry):
            content.state.commit(entry)
            content.log.append(entry)
        }
    }

    static func number(_ value: Bytes) -> UInt64 {
        var reader = ByteReader(value)
        return (try? reader.readU64()) ?? 0
    }
}
