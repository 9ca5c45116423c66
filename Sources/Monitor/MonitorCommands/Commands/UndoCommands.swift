import ClusterMap
import Glibc
import Wire

/// The requests of `nacre undo` and of gateways. See `UndoRequest`.
enum UndoCommands {
    struct Period: ReportHandler {
        func reply(_ view: ClusterView) -> UndoStatus { UndoStatus(period: view.records.undoPeriod, now: view.clocks) }
    }

    struct Status: ReportHandler {
        static let needsCounts = true

        func reply(_ view: ClusterView) -> UndoStatus {
            var status = Period().reply(view)
            status.pools = KeptPools.list((view.map, view.records), view)
            status.shortages = SpaceShortage(view, view.records).pools
            status.poolsNearQuota = SpaceShortage.poolsNearQuota(view).map(\.id.rawValue)
            status.outsideQuotas = view.records.keptSpace
            return status
        }
    }

    /// A pool that is back already is no error, because the sender may have missed the first reply.
    struct RestorePool: ChangeHandler {
        static let hasPlan = false
        var poolid: NumberArgument<Int64>
        /// The second request: all pools that its images need are back, too.
        var complete = false
        /// Only asks whether the second request is still missing.
        var unfinished = false

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let id = try poolid.value(in: 0...Int64.max)
            if unfinished {
                guard KeptPools.holdsOthers(id, draft) else { throw CommandFailure(ENOENT, "pool \(id) needs nothing") }
            } else if complete {
                KeptPools.releaseHolds(by: id, &draft)
            } else if let kept = draft.records.keptPools(in: draft.map).first(where: { $0.poolId == id }) {
                try KeptPools.restore(kept, &draft)
            }
            guard let pool = draft.map.pools[PoolID(id)] else {
                throw CommandFailure(ENOENT, "pool \(id) is not kept any more: see `nacre undo ls`")
            }
            return "pool '\(pool.name)' is back"
        }
    }

    struct ForgetPool: ChangeHandler {
        static let hasPlan = false
        var poolid: NumberArgument<Int64>

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let id = try poolid.value(in: 0...Int64.max)
            if let kept = draft.records.keptPools(in: draft.map).first(where: { $0.poolId == id }) {
                if let holder = KeptPools.holder(of: kept, draft.map, draft.records) {
                    throw CommandFailure(
                        EBUSY,
                        "images of pool '\(holder.name)' may need pool '\(kept.name)': finish "
                            + "`nacre undo pool-\(holder.id.rawValue)` first")
                }
                KeptPools.free(kept, &draft)
            } else if let pool = draft.map.pools[PoolID(id)] {
                throw CommandFailure(ENOENT, "pool '\(pool.name)' is not deleted: see `nacre undo ls`")
            }
            return ""
        }
    }

    /// Only one gateway gets through, because the first request ends the shortage for a while.
    struct GiveUp: ChangeHandler {
        static let hasPlan = false
        var input = CommandInput()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let victims = try input.decode([UndoStatus.Victim].self)
            guard (1...UndoRequest.victims).contains(victims.count) else {
                throw CommandFailure(EINVAL, "\(victims.count) entries are named: give 1 to \(UndoRequest.victims)")
            }
            let shortage = SpaceShortage(view, draft.records)
            guard !shortage.pools.isEmpty else { throw CommandFailure(EAGAIN, "no OSD is short of space now") }
            for kept in KeptPools.victims(of: shortage, draft, view) where victims.contains(kept.victim) {
                KeptPools.free(kept, &draft)
            }
            for victim in victims { KeptPools.logLoss(of: victim, because: shortage.reason, &draft, view) }
            KeptPools.recordGivingUp(&draft, view)
            return ""
        }
    }

    struct ReceiveSpace: ChangeHandler {
        static let hasPlan = false
        var input = CommandInput()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try draft.require(.undo)
            let reported = try input.decode([UndoStatus.Space].self)
            let space = draft.map.namedPools.compactMap { pool in reported.first { $0.poolId == pool.id.rawValue } }
            let value = space.isEmpty ? nil : space.json()
            if draft.records[MonitorRecords.keptSpaceKey] != value {
                draft.setRecord(MonitorRecords.keptSpaceKey, to: value)
            }
            return ""
        }
    }
}
