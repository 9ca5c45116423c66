/// Code paths that are seldom taken. A simulation that never took one has not tested it.
public enum RareBranch: String, CaseIterable, Sendable {
    /// A member had entries that are not part of the authoritative history.
    case divergentLog
    /// Peering was done, except that the monitors had not yet committed that the primary is alive.
    case waitedUpThru
    /// No member of an older interval that may have served could be asked.
    case blockedByDown
    /// No reachable OSD had a logged object, but absent OSDs may have it.
    case awaitedHolder
    /// A write or read waited for the recovery of an object.
    case waitedForObject
    /// An object that the log names was recovered while the PG served.
    case recoveredObject
    /// A member's log did not overlap.
    case backfillStarted
    /// A backfill continued where an older interval had left it.
    case backfillResumed
    /// A member became complete by backfill.
    case backfillFinished
    /// A member that lacks an object got only the log entry of a write to it.
    case loggedOnly
    /// A write had to wait behind a log-only entry, which the member must not get before others have the data.
    case withheldInOrder
    /// An object was written to in a range that had already been sent to a member.
    case writtenWhileSent
    /// An acting set other than the up set was requested.
    case actingRequested
    /// A copy outside the sets was removed after the PG was clean.
    case strayRemoved
    /// A resend was answered from the log.
    case duplicateAnswered
    /// A resend was answered from a request that had left the log, or that an earlier primary had ordered.
    case duplicateAfterFailover
    /// The log was trimmed.
    case logTrimmed
    /// No reachable OSD had an object.
    case unfound
    /// A member had no space for an object that it lacked.
    case recoveryTooFull
    /// A member had no space for a write, and got only its log entry.
    case writeRefused
    /// The reply to a write waited until enough members had the object.
    case awaitedCopies
    /// A primary without space for an object let a complete copy lead.
    case handedOver
    /// A push sent only what differs from an older clone.
    case pushedOntoClone
    /// A push sent only the ranges that, according to the log, had changed since the receiver's outdated copy.
    case pushedOntoOutdated
    /// Backfill knew which blocks of the target's outdated copy had changed.
    case backfilledOntoOutdated
    /// A receiver could not use the base of a push.
    case baseRefused
    /// A read or the service waited for a lease.
    case waitedForLease
    /// A write took the fast path.
    case flatWrite
    /// A replica answered a read.
    case readFromReplica
    /// A replica refused a read, so that it went to the primary.
    case refusedByReplica
    /// A request or a replicated write waited for the store to load something.
    case waitedForLoad
    /// A primary read bad data, and used another copy's.
    case readRepaired
    /// A PG was split into several.
    case split
    /// A PG was split while members lacked objects.
    case splitWhileRecovering
    /// PGs were merged into one.
    case merged
    /// PGs were merged, but this OSD did not have all of them in their final state.
    case mergedOutOfStep
    /// A scrub finished and found no damage.
    case scrubbedClean
    /// A scrub found damaged copies.
    case scrubFoundDamage
    /// A scrub was interrupted by a new interval or by recovery.
    case scrubPreempted
    /// An interrupted scrub continued.
    case scrubResumed
    /// A write waited for the comparison of its object.
    case waitedForScrub
    /// Bad copies of an object were marked for replacement.
    case copyReplaced
    /// A read found no valid copy of its object.
    case nothingToRepairFrom
    /// A write created a clone for a snapshot.
    case cloned
    /// An object was removed that still has clones.
    case whiteout
    /// A clone was removed because no snapshot needs it any more.
    case cloneTrimmed
    /// A clone was sent to a member.
    case cloneRecovered
    /// An object was rolled back to a snapshot.
    case rolledBack
    /// A write was encoded without passing through the overlay.
    case directWrite
    /// A direct write used a base that was stored while it waited for its object.
    case baseStoredAhead
    /// An overlay was folded into a new base.
    case folded
    /// A fold succeeded although clients changed blocks meanwhile.
    case foldedPastWrite
    /// A fold was given up.
    case foldCancelled
    /// A member without space for its backfill was told to remove an outdated object.
    case prunedOutdated
    /// A shard holder did not store its shard of a new base.
    case shardRefused
    /// A base was stored without a shard holder whose rebuild waits for space.
    case shardHolderLeftOut
    /// Data was decoded from other shards.
    case decodedRead
    /// A shard was read from an OSD that is not its shard holder.
    case readFromFormerShardHolder
    /// A shard holder got a shard that it lacked, or that was bad.
    case shardRebuilt
    /// A rebuilt shard shares chunks with the shard holder's shard of another base.
    case rebuiltOntoShard
    /// A shard scan dropped an unreferenced base.
    case orphanDropped
    /// A replica answered that an object does not exist.
    case absentAtReplica
    /// A replica answered a read from a clone.
    case cloneReadFromReplica
}
