import Protocol
import RADOS
import Wire

extension Image {
    /// True once the image was found to be removed, or rolled back after our watch had expired.
    public var isRemoved: Bool { tracker.watch.isRemoved }

    /// Renews the watch, and reads the header if it has changed in any way. Must be called every
    /// `ImageLimits.renewalMilliseconds`.
    public func keepWatch() {
        slow.forgetOld(at: objects.now)
        absentObjects.forgetIfUnused(at: objects.now)
        if permit.isChecked { renewPermit() }
        guard tracker.beginRenewal(now: objects.now) else { return renew() }
        submit(.keep, [.assertExists, Self.watchStep(cookie), .stat])
    }

    private func handleKeepReply(_ errno: Int32, _ output: Bytes?) {
        let version = output.flatMap { try? ObjectStatus(decoding: $0).version }
        guard errno == 0, tracker.endRenewal(at: version) else { return handleRenewReply(errno, [.empty]) }
        renewalEnded()
    }

    private func renewalEnded() {
        if tracker.watch.isClosing { return unregisterWatch(isUrgent: true) }
        if tracker.watch.needsAnotherRenewal { renew() }
    }

    /// Renews the watch and reads the header. Must be called when the cluster may have forgotten the watch.
    public func renew() {
        guard tracker.beginReading(now: objects.now) else { return }
        let writers: [ObjectOperation] =
            checksForWriters
            ? [.listOmap(after: .empty, prefix: ImageNaming.openHandlePrefix, limit: ImageLimits.listing)] : []
        submit(.renew, [.assertExists, Self.watchStep(cookie)] + ImageHeader.steps + writers + [.stat])
    }

    /// Removes the watch. Ends in `ImageObjects.closed`. No operation may be outstanding. A client that has not
    /// disconnected cleanly may come back. Then `leftAt` is the time when it lost its connection, in seconds since
    /// 1970, and the image remains reserved for it.
    public func close(leftAt: UInt64 = 0) { close(leftAt: leftAt, wasDropped: false) }

    /// With `wasDropped`, the image is not reserved for the client.
    package func close(leftAt: UInt64, wasDropped: Bool) {
        precondition(
            outstanding == 0 && !parked.contains(.ownership),
            "an image is closed with \(outstanding) operations outstanding")
        if tracker.beginClosing(leftAt: leftAt, wasDropped: wasDropped) { unregisterWatch(isUrgent: true) }
    }

    /// Stops waiting for `close` to finish. This client instance's open-handle record must be removed even if a renewal has
    /// no reply. Otherwise, a client that shrinks the image would blocklist this instance, with all its other images.
    public func abandon() {
        precondition(tracker.watch.isClosing, "an image that is open is abandoned")
        if tracker.watch.isRenewing { unregisterWatch(isUrgent: true) }
    }

    private func unregisterWatch(isUrgent: Bool) {
        submit(.unwatch, closeSteps, isUrgent: isUrgent)
    }

    static func watchStep(_ cookie: UInt64) -> ObjectOperation {
        .watch(cookie: cookie, timeoutMilliseconds: ImageLimits.watchTimeoutMilliseconds)
    }

    func submit(_ request: HeaderRequest, _ steps: [ObjectOperation], isUrgent: Bool = true) {
        // If a watch had to wait behind data requests to an inactive PG, it would expire.
        objects.submit(
            steps, on: headerName, scope: .head, token: PartToken.header(request).packed,
            isUrgent: isUrgent)
    }

    func handleHeaderReply(_ reply: OperationReply, _ request: HeaderRequest) {
        guard case .done(let errno) = reply.outcome else {
            preconditionFailure("a request on the header ended with \(reply.outcome)")
        }
        if request == .renew || request == .keep { tracker.isWatchRefused = errno == Errno.notPermitted }
        switch request {
        case .renew: handleRenewReply(errno, Array(reply.outputs.dropFirst(2)))
        case .keep: handleKeepReply(errno, reply.outputs.last)
        // A client that misses the acknowledgement notifies again.
        case .acknowledge: break
        case .release: renew()
        case .unwatch:
            // This client instance's open-handle record must be removed, or a rollback would blocklist the instance.
            if errno == Errno.tryAgain, !reply.isAnswer, tracker.retryUnwatchLater() {
                return unregisterWatch(isUrgent: false)
            }
            if errno == Errno.canceled, tracker.handleFailedGuard() { return unregisterWatch(isUrgent: true) }
            // A client that took over while we were suspended may still wait for our reply. `ImageObjects` can send it.
            if errno == Errno.blocklisted { handleBlocklisting() }
            objects.closed()
        }
    }

    private func handleRenewReply(_ errno: Int32, _ outputs: [Bytes]) {
        tracker.endReading()
        if errno == Errno.noEntry {
            markRemoved()
        } else if errno == Errno.blocklisted {
            handleBlocklisting()
            failDelayedByHold(Errno.blocklisted)
        } else if errno == 0, outputs.count < ImageHeader.steps.count || outputs.contains(where: \.isEmpty) {
            // The request created the watch. But the reply to a resent request lacks the read results, so read the
            // header again.
            tracker.requestAnotherRead()
        } else if errno == 0, let header = try? ImageHeader(decoding: outputs) {
            updateOtherWriters(outputs, header)
            tracker.recordHeaderRead(at: outputs.last.flatMap { try? ObjectStatus(decoding: $0).version } ?? .zero)
            apply(header)
        }
        renewalEnded()
    }

    /// Marks the image as removed. All operations fail from now on.
    func markRemoved() {
        guard tracker.markRemoved() else { return }
        startNewGeneration()
        failDelayedByHold(Errno.noEntry)
        resumeAfterTakeover()
        replyToNotices()
        if !tracker.watch.isClosing { objects.imageRemoved() }
    }
}
