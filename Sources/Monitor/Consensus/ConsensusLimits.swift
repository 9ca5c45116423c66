/// Limits on what a member of a quorum accepts from others, and keeps.
package enum ConsensusLimits {
    /// The maximum number of voters.
    package static let members = 7
    /// The maximum number of future and former members that a member talks to.
    package static let nonMembers = 8
    /// The maximum size of one value, in bytes.
    package static let value = 32 << 20
    /// The maximum size of the values in one catch-up message, in bytes. A larger value is sent alone.
    package static let entriesBytes = 1 << 20
    /// The maximum number of values in one catch-up message.
    package static let entries = 1024
    /// The maximum number of writes in flight. Beyond it, proposals of other members are ignored, and their senders
    /// resend them.
    package static let writes = 16
    /// The highest ballot round and the highest epoch that are accepted. Both leave room for successors.
    static let maxRound: UInt64 = 1 << 62
    static let maxEpoch: UInt32 = 1 << 31

    /// How far a ballot's round may be ahead of ours. Several elections a second for a century stay below it.
    static let roundsAhead: UInt64 = 1 << 34

    /// Checks the relations between the limits.
    static func checkConsistency() {
        precondition(entriesBytes <= value, "a message has room for one value")
        precondition(members % 2 == 1, "an even member more survives no host more")
    }
}

/// The timeouts of a quorum, in milliseconds of each member's own clock.
///
/// Clocks may show different times, but their speeds must not differ by more than a twentieth. Leases depend on this,
/// agreement does not.
package struct ConsensusTimes: Hashable, Sendable {
    /// The time between two heartbeats.
    package var heartbeatInterval: UInt64 = 200
    /// After a leader's heartbeat, a follower votes for no other leader for this long.
    package var leaderLease: UInt64 = 1400

    /// The values for production.
    package init() {}

    /// A member that was not heard for this long counts as down.
    var heartbeatTimeout: UInt64 { heartbeatInterval * 7 / 2 }
    /// The part of its lease that a leader relies on. The margin allows for a slow clock.
    var lease: UInt64 { leaderLease * 9 / 10 }
}
