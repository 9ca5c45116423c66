import NIOCore
import Protocol
import Wire

/// The events that a watcher gets.
public enum ObjectWatchEvent: Sendable {
    /// A client notifies the watchers: the notification's number, the client instance, and the payload.
    case notification(UInt64, notifier: UInt64, payload: Bytes)
    /// The watch was not renewed in time and has been registered again: notifications in between were missed.
    case missed
    /// The watch has ended, with an errno: ENOENT when the object was removed.
    case ended(errno: Int32)
}

/// A watch on an object. It renews itself while it is held, across all changes in the cluster, and answers
/// notifications with the result of its handler.
public final class ObjectWatch: ReplyReceiver, @unchecked Sendable {
    // The client instance that watches, and the ID of this watch.
    //
    // Once registered, a watch is confined to the event loop. Its `Sendable` conformance relies on that.
    public let client: UInt64
    public let cookie: UInt64
    private let loop: any EventLoop
    private let object: ObjectName
    private let timeoutMilliseconds: UInt32
    private let handler: @Sendable (ObjectWatchEvent) -> Bytes
    private var channel: PoolChannel!
    private var renewal: RepeatedTask?
    private var registered: EventLoopPromise<Void>?
    private var closed: EventLoopPromise<Void>?
    private var isOver = false
    /// The number of renewals that await a reply.
    private var renewals = 0
    /// The latest notifications and the replies to them, so that a duplicate is not handled again.
    private var recentNotifyReplies: [(number: UInt64, payload: Bytes)] = []

    private enum Token: UInt64 { case watch = 1, unwatch, acknowledge }

    init(
        _ object: ObjectName, pool: RADOSPool, client: UInt64, cookie: UInt64, timeoutMilliseconds: UInt32,
        registered: EventLoopPromise<Void>, handler: @escaping @Sendable (ObjectWatchEvent) -> Bytes
    ) {
        (self.object, self.client, self.cookie) = (object, client, cookie)
        self.timeoutMilliseconds = timeoutMilliseconds
        self.handler = handler
        self.registered = registered
        loop = pool.loop
        channel = pool.channel(for: self)
        channel.listen(cookie: cookie, on: object) { [weak self] update in
            switch update {
            case .told(let event): self?.received(event)
            case .forgotten: self?.renew()
            }
        }
        let period = TimeAmount.milliseconds(Int64(timeoutMilliseconds) / 3)
        renewal = loop.scheduleRepeatedTask(initialDelay: period, delay: period) { [weak self] _ in self?.renew() }
        renew()
        let limit = loop.scheduleTask(in: .seconds(ClientLimits.administrativeSeconds)) { [weak self] in
            self?.endWithError(Errno.timedOut)
        }
        registered.futureResult.whenComplete { _ in limit.cancel() }
    }

    private func renew() {
        guard !isOver else { return }
        renewals += 1
        channel.submit(
            [.assertExists, .watch(cookie: cookie, timeoutMilliseconds: timeoutMilliseconds)], on: object,
            token: Token.watch.rawValue)
    }

    private func received(_ event: WatchEvent.Kind) {
        guard !isOver else { return }
        switch event {
        case .notification(let number, let notifier, let payload):
            let reply: Bytes
            if let known = recentNotifyReplies.first(where: { $0.number == number }) {
                reply = known.payload
            } else {
                let given = handler(.notification(number, notifier: notifier, payload: payload))
                reply = given[0..<min(given.count, OperationLimits.notification)]
                recentNotifyReplies.append((number, reply))
                if recentNotifyReplies.count > ClientLimits.rememberedNotifications {
                    recentNotifyReplies.removeFirst()
                }
            }
            channel.submit(
                [.acknowledge(notification: number, cookie: cookie, payload: reply)], on: object,
                token: Token.acknowledge.rawValue)
        case .disconnected(Errno.timedOut):
            _ = handler(.missed)
            renew()
        case .disconnected(let errno): endWithError(errno)
        }
    }

    private func endWithError(_ errno: Int32) {
        guard !isOver else { return }
        stopRenewingAndListening()
        if let registered {
            self.registered = nil
            channel.close()
            registered.fail(RADOSError(errno: errno, RADOSError.text(errno), isAnswer: errno != Errno.timedOut))
        } else {
            _ = handler(.ended(errno: errno))
        }
    }

    private func stopRenewingAndListening() {
        isOver = true
        renewal?.cancel()
        renewal = nil
        channel.stopListening(cookie: cookie)
    }

    /// Ends the watch. If the cluster does not answer, stops waiting after `ClientLimits.administrativeSeconds`.
    public func close() async {
        try? await loop.flatSubmit { [self] in
            if let closed { return closed.futureResult }
            let promise = loop.makePromise(of: Void.self)
            closed = promise
            guard !isOver else {
                channel.close()
                promise.succeed(())
                return promise.futureResult
            }
            stopRenewingAndListening()
            let limit = loop.scheduleTask(in: .seconds(ClientLimits.administrativeSeconds)) { promise.succeed(()) }
            promise.futureResult.whenComplete { [self] _ in
                limit.cancel()
                channel.close()
            }
            unwatch()
            return promise.futureResult
        }.get()
    }

    /// Sends the unwatch request, but only after all renewals have been answered. Otherwise a resent renewal could
    /// register the watch again.
    private func unwatch() {
        guard renewals == 0 else { return }
        channel.submit([.assertExists, .unwatch(cookie: cookie)], on: object, token: Token.unwatch.rawValue)
    }

    // MARK: Events of the channel

    public func received(_ reply: OperationReply, token: UInt64) {
        guard let token = Token(rawValue: token), case .done(let errno) = reply.outcome else {
            preconditionFailure("unexpected reply to \(token)")
        }
        switch token {
        case .watch:
            renewals -= 1
            if closed != nil { return unwatch() }
            if errno == 0 {
                registered?.succeed(())
                registered = nil
            } else if errno != Errno.tryAgain {
                endWithError(errno)
            }
        case .unwatch: closed?.succeed(())
        case .acknowledge: if errno == Errno.blocklisted { endWithError(errno) }
        }
    }
}

extension RADOSPool {
    /// Watches an object. `handler` gets notifications, on the event loop, and returns the reply to each. The watch is
    /// valid for `timeoutMilliseconds` after each renewal. Throws ENOENT when there is no such object. End it with
    /// `close`.
    public func watch(
        _ object: ObjectName, timeoutMilliseconds: UInt32 = ClientLimits.watchMilliseconds,
        handler: @escaping @Sendable (ObjectWatchEvent) -> Bytes
    ) async throws(RADOSError) -> ObjectWatch {
        let cookie = ClientLimits.randomNumber()
        let registered = loop.makePromise(of: Void.self)
        do {
            let client = try await client()
            let watch = try await loop.submit { [self] in
                ObjectWatch(
                    object, pool: self, client: client, cookie: cookie, timeoutMilliseconds: timeoutMilliseconds,
                    registered: registered, handler: handler)
            }.get()
            try await registered.futureResult.get()
            return watch
        } catch let error as RADOSError {
            throw error
        } catch {
            throw RADOSError(errno: Errno.timedOut, "\(error)")
        }
    }

    /// Notifies all watchers of an object, and waits until all have answered or the timeout has passed.
    public func notify(
        _ object: ObjectName, _ payload: Bytes, timeoutMilliseconds: UInt32 = 10_000
    ) async throws(RADOSError) -> NotifyResult {
        guard payload.count <= OperationLimits.notification else {
            throw RADOSError(
                errno: Errno.invalid,
                "a notification of \(payload.count) bytes is over the limit of \(OperationLimits.notification)")
        }
        let step = ObjectOperation.notify(payload: payload, timeoutMilliseconds: timeoutMilliseconds)
        let outputs = try await perform(
            [step], on: object, seconds: ClientLimits.administrativeSeconds + Int64(timeoutMilliseconds) / 1000)
        do {
            return try NotifyResult(decoding: outputs.first ?? .empty)
        } catch {
            throw RADOSError(errno: Errno.inputOutput, "the answers to a notification cannot be read: \(error)")
        }
    }
}
