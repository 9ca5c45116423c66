import ClusterMap
import Protocol
import Storage
import Wire

/// Identifies a watch on an object.
struct WatchKey: Hashable {
    var object: ObjectID
    var client: UInt64
    var cookie: UInt64
}

/// What this primary knows of a watch.
struct WatchState {
    /// When the watch was last registered or renewed. For a watch inherited from another primary, when this primary
    /// first saw it.
    var seen: UInt64
    var timeout: UInt64
    /// The client's session; nil until the client has renewed its watch with this primary.
    var client: SessionID?
    /// True once the client has been notified that the watch has ended.
    var isOver = false
}

/// A notification that some watchers have not answered yet. Only this primary knows of it. When another OSD takes over,
/// the notifier repeats its request there, and the new primary notifies the watchers again.
struct Notification {
    var object: ObjectID
    var request: RequestID
    /// The notifier's session.
    var client: SessionID
    var payload: Bytes
    var deadline: UInt64
    var awaited: [Watcher]
    var result = NotifyResult()
}

/// The watches and notifications of a PG, on its primary.
///
/// An object's watchers are stored in an attribute, so they outlive the primary. Their sessions, their timeouts and the
/// notifications are only in memory, and last for one interval.
final class WatchRegistry<Host: PGHost>: PGComponent<Host>, UsesScheduler, UsesExecutor {
    /// Watches that were registered or renewed here.
    private var watches: [WatchKey: WatchState] = [:]
    /// Notifications that some watchers have not answered yet, by number.
    private var notifications: [UInt64: Notification] = [:]
    private var nextNotification: UInt64 = 0

    /// Forgets all sessions and notifications, because the interval ends.
    func cancel() {
        watches.removeAll()
        notifications.removeAll()
    }

    // MARK: Watches

    static func encode(_ watchers: [Watcher]) -> Bytes {
        .encoding { $0.writeArray(watchers) { $1.encode(into: &$0) } }
    }

    private func watchers(in draft: ObjectDraft) -> [Watcher] {
        guard let value = store.attribute(Name.watchersAttribute, in: draft) else { return [] }
        var reader = ByteReader(value)
        do {
            return try reader.readArray(atMost: OperationLimits.watchers) { r throws(WireError) in
                try Watcher(from: &r)
            }
        } catch {
            preconditionFailure("watchers of \(draft.object) cannot be read: \(error)")
        }
    }

    /// The watchers that have renewed in time. For a watcher that this primary has not heard from yet, the timeout
    /// begins now.
    func liveWatchers(in draft: ObjectDraft) -> [Watcher] {
        let now = host.nowMilliseconds
        return watchers(in: draft).filter { watcher in
            let key = WatchKey(object: draft.object, client: watcher.client, cookie: watcher.cookie)
            let state = watches[key] ?? WatchState(seen: now, timeout: UInt64(watcher.timeoutMilliseconds))
            watches[key] = state
            return !hasWatchEnded(key, state, now)
        }
    }

    private func hasWatchEnded(_ key: WatchKey, _ state: WatchState, _ now: UInt64) -> Bool {
        state.isOver || (now - state.seen > state.timeout && !scheduler.isBeingRenewed(key))
            || (host.hasBlocklist && host.isBlocklisted(key.client))
    }

    /// Restarts a watch's timeout when the reply to its renewal is sent.
    func recordRenewal(by write: PendingWrite) {
        guard let cookie = write.watch else { return }
        let key = WatchKey(object: write.object, client: write.request.client, cookie: cookie)
        watches[key]?.seen = host.nowMilliseconds
    }

    /// Registers, renews or ends a watch; expired watches are removed at the same time. A renewal changes nothing in
    /// the store.
    func applyWatchStep(_ step: ObjectOperation, in execution: inout Execution) -> StepOutcome {
        guard execution.draft.exists else { return .failed(errno: Errno.noEntry) }
        let object = execution.draft.object
        let client = execution.request.id.client
        var watchers = liveWatchers(in: execution.draft)
        switch step {
        case .watch(let cookie, let timeout):
            let watcher = Watcher(
                client: client, cookie: cookie, name: host.name(of: execution.client) ?? "unknown",
                timeoutMilliseconds: timeout)
            let isStored = watchers.contains(watcher)
            watchers.removeAll { $0.client == client && $0.cookie == cookie }
            guard watchers.count < OperationLimits.watchers else { return .failed(errno: Errno.noSpace) }
            watchers.append(watcher)
            let key = WatchKey(object: object, client: client, cookie: cookie)
            watches[key] = WatchState(
                seen: host.nowMilliseconds, timeout: UInt64(timeout), client: execution.client)
            repeatNotifications(to: key)
            if isStored { return .done(.empty) }
        case .unwatch(let cookie):
            watchers.removeAll { $0.client == client && $0.cookie == cookie }
            let key = WatchKey(object: object, client: client, cookie: cookie)
            watches[key] = nil
            removeFromNotifications(key, isMissed: false)
        default:
            preconditionFailure("\(step) is no watch")
        }
        execution.draft.append(.setAttribute(object, name: Name.watchersAttribute, value: Self.encode(watchers)))
        return .done(.empty)
    }

    /// Disconnects all watches of an object that is removed.
    func disconnectWatches(of object: ObjectID, errno: Int32) {
        guard !watches.isEmpty else { return }
        for key in watches.keys.filter({ $0.object == object }).sorted() {
            disconnect(key, errno: errno)
            watches[key] = nil
        }
    }

    private func disconnect(_ key: WatchKey, errno: Int32) {
        if let client = watches[key]?.client {
            host.sendEvent(
                WatchEvent(object: key.object, cookie: key.cookie, kind: .disconnected(errno: errno)), to: client)
        }
        removeFromNotifications(key, isMissed: true)
    }

    /// Call this several times a second: ends watches that were not renewed, and notifications whose timeout has
    /// passed.
    func tick() {
        guard phase == .active, !watches.isEmpty || !notifications.isEmpty else { return }
        let now = host.nowMilliseconds
        // A throttled client cannot renew its watch, so its timeout restarts when the OSD reads from it again.
        for (key, state) in watches where !state.isOver && host.isUnread(state.client) {
            watches[key]?.seen = now
        }
        var objects: Set<ObjectID> = []
        for (key, state) in watches.sorted(by: { $0.key < $1.key }) where hasWatchEnded(key, state, now) {
            if !state.isOver {
                watches[key]?.isOver = true
                let isFenced = host.hasBlocklist && host.isBlocklisted(key.client)
                disconnect(key, errno: isFenced ? Errno.blocklisted : Errno.timedOut)
            }
            objects.insert(key.object)
        }
        for object in objects.sorted() { removeEndedWatches(of: object) }
        for number in notifications.keys.sorted() where now >= notifications[number]?.deadline ?? .max {
            finishNotification(number)
        }
    }

    /// Removes ended watches from the stored list, so that the next primary does not consider them alive. If the object
    /// is in use, this happens later.
    private func removeEndedWatches(of object: ObjectID) {
        guard scheduler.mayUpdateWatchers(of: object) else { return }
        let before = store.objectInfo(of: object)
        var draft = ObjectDraft(
            object, exists: before.version != .zero && !before.flags.contains(.isWhiteout), flags: before.flags)
        if draft.exists {
            let (stored, live) = (watchers(in: draft), liveWatchers(in: draft))
            if stored != live {
                draft.append(.setAttribute(object, name: Name.watchersAttribute, value: Self.encode(live)))
                executor.submitInternalWrite(&draft, before: before)
            }
        }
        for key in watches.keys where key.object == object && watches[key]?.isOver == true { watches[key] = nil }
    }

    // MARK: Notifications

    /// Notifies all watchers, and replies when all have answered or the timeout has passed. Meanwhile the object may be
    /// changed.
    func notify(
        _ request: OperationRequest, _ client: SessionID, _ payload: Bytes, timeoutMilliseconds: UInt32,
        in draft: ObjectDraft
    ) {
        defer { scheduler.endRead(request) }
        guard request.steps.count == 1 else { return scheduler.sendReply(request, client, errno: Errno.invalid) }
        guard draft.exists else { return scheduler.sendReply(request, client, errno: Errno.noEntry) }
        if let number = notifications.first(where: { $0.value.request == request.id })?.key {
            // The notifier repeats its request on a new session: the reply goes there.
            notifications[number]?.client = client
            return
        }
        guard notifications.count < PGLimits.notifications else {
            return scheduler.sendReply(request, client, errno: Errno.busy)
        }
        // The interval keeps the numbers of this primary distinct from those of the next.
        nextNotification += 1
        let number = UInt64(interval.rawValue) << 32 | nextNotification & UInt64(UInt32.max)
        let timeout = timeoutMilliseconds == 0 ? PGLimits.notifyMilliseconds : timeoutMilliseconds
        let notification = Notification(
            object: draft.object, request: request.id, client: client, payload: payload,
            deadline: host.nowMilliseconds + UInt64(timeout), awaited: liveWatchers(in: draft))
        notifications[number] = notification
        for watcher in notification.awaited {
            notify(number, notification, WatchKey(object: draft.object, client: watcher.client, cookie: watcher.cookie))
        }
        if notification.awaited.isEmpty { finishNotification(number) }
    }

    /// A watcher whose session this primary does not know yet is notified when it renews its watch.
    private func notify(_ number: UInt64, _ notification: Notification, _ key: WatchKey) {
        guard let client = watches[key]?.client else { return }
        let kind = WatchEvent.Kind.notification(
            number, notifier: notification.request.client, payload: notification.payload)
        host.sendEvent(WatchEvent(object: key.object, cookie: key.cookie, kind: kind), to: client)
    }

    /// Resends pending notifications to a watcher that has renewed its watch. They may have been lost, or never sent.
    private func repeatNotifications(to key: WatchKey) {
        for (number, notification) in notifications.sorted(by: { $0.key < $1.key })
        where notification.object == key.object
            && notification.awaited.contains(where: { $0.client == key.client && $0.cookie == key.cookie })
        {
            notify(number, notification, key)
        }
    }

    /// Handles a watcher's notify ack. A late ack for a finished notification is not an error.
    func handleNotifyAck(_ request: OperationRequest, _ client: SessionID) {
        guard request.steps.count == 1, case .acknowledge(let number, let cookie, let payload) = request.steps[0]
        else { return scheduler.sendReply(request, client, errno: Errno.invalid) }
        scheduler.sendReply(request, client, errno: 0)
        guard var notification = notifications[number], notification.object == request.object,
            let index = notification.awaited.firstIndex(where: { $0.client == request.id.client && $0.cookie == cookie }
            )
        else { return }
        notification.awaited.remove(at: index)
        notification.result.answers.append(
            NotifyResult.Answer(client: request.id.client, cookie: cookie, payload: payload))
        notifications[number] = notification
        if notification.awaited.isEmpty { finishNotification(number) }
    }

    /// A watcher has gone: notifications no longer wait for its answer.
    private func removeFromNotifications(_ key: WatchKey, isMissed: Bool) {
        let isThis = { (watcher: Watcher) in watcher.client == key.client && watcher.cookie == key.cookie }
        for (number, var notification) in notifications.sorted(by: { $0.key < $1.key })
        where notification.object == key.object {
            guard let index = notification.awaited.firstIndex(where: isThis) else { continue }
            let watcher = notification.awaited.remove(at: index)
            if isMissed { notification.result.missed.append(watcher) }
            notifications[number] = notification
            if notification.awaited.isEmpty { finishNotification(number) }
        }
    }

    private func finishNotification(_ number: UInt64) {
        guard var notification = notifications.removeValue(forKey: number) else { return }
        notification.result.missed += notification.awaited
        host.reply(
            OperationReply(
                number: notification.request.number, outcome: .done(errno: 0), version: lastUpdate,
                outputs: [notification.result.encoded]), to: notification.client)
    }
}
extension WatchKey: Comparable {
    static func < (left: WatchKey, right: WatchKey) -> Bool {
        if left.object != right.object { return left.object < right.object }
        return (left.client, left.cookie) < (right.client, right.cookie)
    }
}
