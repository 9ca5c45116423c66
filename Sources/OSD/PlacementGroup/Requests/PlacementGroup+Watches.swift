import ClusterMap
import Protocol
import Storage
import Wire

extension PlacementGroup {
    /// Call this several times a second: expires watches, notifications and postponed writes.
    public func watchTick() {
        postponed.expire(now: host.nowMilliseconds)
        watches.tick()
    }

    /// True if an internal write can change the object's list of watchers now.
    func mayUpdateWatchers(of object: ObjectID) -> Bool {
        requests.isIdle(object) && writes.count < PGLimits.writesInFlight && requests.early.isEmpty
            && (!mayBlock || (!isMissingOnAnyMember(object) && !scrubber.isBeingCompared(object)))
    }

    /// True while a renewal of the watch is in progress. The client sends no other before the reply, and a member may
    /// be slow to store the renewal or the requests before it.
    func isBeingRenewed(_ key: WatchKey) -> Bool {
        writes.contains { $0.watch == key.cookie && $0.request.client == key.client && $0.object == key.object }
            || requests.waitingRequests(for: key.object).contains {
                $0.request.watch == key.cookie && $0.request.id.client == key.client
            }
    }
}

extension OperationRequest {
    /// The cookie of the watch that the request registers or renews.
    var watch: UInt64? {
        for case .watch(let cookie, _) in steps { return cookie }
        return nil
    }

    /// True if the request changes nothing but the caller's watch.
    var onlyWatches: Bool {
        steps.allSatisfy { step in
            if case .watch = step { true } else { !step.isWrite }
        }
    }
}
