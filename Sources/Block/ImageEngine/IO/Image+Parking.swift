import Protocol

/// Decides which requests must wait before they begin, and begins them later. `ParkedRequests` keeps them meanwhile.
extension Image {
    /// False if the request may begin now.
    func parkOrFail(_ request: Parked) -> Bool {
        if let errno = tracker.handover?.errno {
            if errno == 0 { parked.add(request, for: .handover) } else { request.fail(errno) }
        } else if isRemoved {
            request.fail(Errno.noEntry)
        } else if request.kind.isChange {
            return parkOrFailChange(request)
        } else if request.kind.isRead, parked.overlaps(request.offset, request.length) {
            parked.add(request, for: parked.contains(.ownership) ? .ownership : .vote)
        } else {
            return false
        }
        return true
    }

    private func parkOrFailChange(_ change: Parked) -> Bool {
        switch permit.verdict(now: change.since) {
        case .refused: change.fail(Errno.readOnly)
        // Changes wait for the takeover first, so that they keep their order.
        case _ where !tracker.mayChange: waitForOwnership(change)
        case .waits: waitForVote(change, as: .vote)
        case .allowed: return false
        }
        return true
    }

    /// Begins requests that have waited. Those whose client has gone fail with `errno`.
    func resume(_ requests: [Parked], failingAbandonedWith errno: Int32) {
        for request in requests { request.reply.isAwaited ? resume(request) : request.fail(errno) }
    }

    func resume(_ request: Parked) {
        withPriorWait(gateway: objects.now &- request.since) {
            begin(request.kind, request.offset, request.length, request.reply, beyondEnd: request.beyondEnd)
        }
    }

    /// Leaves requests to the image that replaces this one, followed by those that wait for a takeover.
    func parkForHandover(_ requests: [Parked]) {
        assert(tracker.handover != nil, "requests wait for a handover that has not begun")
        for request in requests + parked.take(.ownership) { parked.add(request, for: .handover) }
    }
}
