/// The holes that the device is allocating again. A round allocates several, and then flushes.
struct HoleRefill {
    /// What follows a completed operation.
    enum Step {
        case wait
        case flush(IOTag)
        /// The round has ended, and these holes are allocated durably.
        case reuse([UInt32])
    }

    private var holes: [UInt32] = []
    private var outstanding = 0
    /// The round number. I/O tags contain it, so that completions of an abandoned round are ignored.
    private var round: UInt16 = 0

    var isActive: Bool { outstanding > 0 }

    /// Begins a round. Returns the tag for the allocation of each hole.
    mutating func beginRound(_ selected: [UInt32]) -> [IOTag] {
        (holes, outstanding) = (selected, selected.count)
        return selected.map { IOTag(.fill, UInt64(round) << 32 | UInt64($0)) }
    }

    /// Abandons the current round. Its holes stay holes, whatever the results of its operations.
    mutating func abandon() { (outstanding, round) = (0, round &+ 1) }

    mutating func recordCompletion(_ tag: IOTag, hasFailed: Bool) -> Step {
        guard isActive, tag.number >> 32 == UInt64(round) else { return .wait }
        if hasFailed { holes.removeAll { $0 == UInt32(truncatingIfNeeded: tag.number) } }
        outstanding -= 1
        guard outstanding == 0 else { return .wait }
        guard tag.kind == .fill, !holes.isEmpty else { return .reuse(holes) }
        outstanding = 1
        return .flush(IOTag(.fillFlush, UInt64(round) << 32))
    }
}
