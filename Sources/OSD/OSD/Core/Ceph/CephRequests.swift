import CephClasses
import CephSession
import CephWire
import ClusterMap
import ImageFormat
import ObjectClass
import Protocol
import Storage
import Wire

/// The unanswered requests of Ceph clients at this OSD. They are translated into native requests, so the same
/// guarantees apply. The replies of PGs are translated back.
///
/// A request that a PG drops because of a new interval is never refused: the client resends it under the newer map. So
/// it keeps its number, and a write that was already applied is not applied twice.
package struct CephRequests {
    /// What is to be done with a request.
    package enum Outcome {
        case perform(OperationRequest)
        /// Send this reply.
        case answer(CephMessage)
        /// The request waits for a lookup, which `takeDue` starts.
        case needsLookup
        /// The request waits for an earlier request on the object.
        case postponed
    }

    /// Identifies a lookup in progress.
    package struct Ticket: Sendable {
        package let session: SessionID
        fileprivate let number: UInt64
        fileprivate let serial: UInt64
    }

    /// The waiting work that can proceed now.
    package struct ReadyWork {
        package var requests: [(request: OperationRequest, session: SessionID)] = []
        /// The lookups to start, each with its request.
        package var lookups: [(lookup: CephLookup, request: OperationRequest, ticket: Ticket)] = []
        /// Sessions to close, so that their clients resend everything.
        package var resends: [SessionID] = []
    }

    private struct Client {
        let client: CephClient
        /// The instance ID that identifies the client in requests, watches and the blocklist.
        let instance: UInt64
        /// The high bits of the client's request numbers. A client counts from 1 after each restart, and may reuse an
        /// earlier address.
        let mark: UInt64
        var queue = CephQueue()
        /// The newest epoch that this OSD has sent to the client.
        var lastSentEpoch = Epoch.none
    }

    private var clients: [SessionID: Client] = [:]
    private var names = CephClientIDs()
    private var images = CephImageUse()

    /// The low bits of a request number hold the counter. The bits above identify the client.
    private static let counterBits: UInt64 = 40
    /// The memory limit for all requests that wait for space. Clients resend the rest when there is space.
    package static let waitingBytes = 256 << 20

    /// All times are in microseconds.
    private let classes: ObjectClasses

    package init(classes: ObjectClasses) { self.classes = classes }

    // MARK: Clients

    /// A client has connected. Returns false if its address does not identify it.
    package mutating func opened(_ session: SessionID, by client: CephClient) -> Bool {
        guard let run = CephInstance.number(of: client.address) else { return false }
        let mark = client.number &* 0x9e37_79b9_7f4a_7c15 >> Self.counterBits
        clients[session] = Client(client: client, instance: run, mark: mark << Self.counterBits)
        names.add(client.number, run)
        return true
    }

    package mutating func closed(_ session: SessionID) {
        guard let client = clients.removeValue(forKey: session) else { return }
        guard !clients.values.contains(where: { $0.instance == client.instance }) else { return }
        names.remove(client.instance)
        images.forget(client.instance)
    }

    /// All sessions, in order.
    var sessions: [SessionID] { clients.keys.sorted() }

    /// The sessions that wait for a reply, in order.
    package var waiting: [SessionID] { clients.filter { !$0.value.queue.pending.isEmpty }.keys.sorted() }

    /// Records that an epoch's map is sent to a client. Returns false if it was sent before.
    package mutating func markMapSent(_ epoch: Epoch, _ session: SessionID) -> Bool {
        guard let told = clients[session]?.lastSentEpoch, told < epoch else { return false }
        clients[session]?.lastSentEpoch = epoch
        return true
    }

    // MARK: Requests

    /// Translates a client's request under this OSD's map of `epoch`. `allows` checks a request against the client's
    /// key. A lookup is skipped unless it `isNeeded`.
    package mutating func translate(
        _ request: CephObjectRequest, from session: SessionID, epoch: Epoch, now: UInt64,
        allows: (OperationRequest) -> Bool, isNeeded: (CephLookup) -> Bool = { _ in true }
    ) throws(WireError) -> Outcome {
        guard let (run, mark) = clients[session].map({ ($0.instance, $0.mark) }) else {
            throw WireError("a request of a client that is gone")
        }
        let id = RequestID(client: run, number: mark | request.tid & (1 << Self.counterBits - 1))
        var translation: CephTranslation
        do throws(CephPlan.Refusal) {
            translation = try CephTranslation(request, id: id, found: nil, classes: classes, allows: allows)
        } catch {
            return .answer(Self.refusalReply(to: request, error, epoch: epoch))
        }
        if let lookup = translation.lookup, !isNeeded(lookup) { translation.skipLookup() }
        let since = clients[session]?.queue.pending[id.number]?.since ?? now
        let isDue = clients[session]?.queue.add(CephQueue.Pending(request, translation, since: since), now: now)
        return isDue == true ? .perform(translation.request) : translation.lookup == nil ? .postponed : .needsLookup
    }

    private static func refusalReply(to request: CephObjectRequest, _ refusal: CephPlan.Refusal, epoch: Epoch)
        -> CephMessage
    {
        var answer = CephObjectReply(to: CephObjectReply.EchoedFields(request), result: -refusal.errno, epoch: epoch)
        answer.results = Array(repeating: 0, count: refusal.operation ?? 0) + [answer.result]
        return answer.message
    }

    /// Handles the result of a lookup. Returns the reply if the request is refused now; otherwise see `takeReadyWork`.
    package mutating func lookedUp(
        _ ticket: Ticket, _ result: CephLookup.Result, epoch: Epoch, allows: (OperationRequest) -> Bool
    ) -> CephMessage? {
        guard let pending = clients[ticket.session]?.queue.pending[ticket.number],
            pending.state == .lookingUp(serial: ticket.serial), let original = pending.original
        else { return nil }
        do throws(CephPlan.Refusal) {
            let translation: CephTranslation? =
                if case .retry = result { nil } else {
                    try CephTranslation(
                        original, id: pending.request.id, found: result, classes: classes, allows: allows)
                }
            clients[ticket.session]?.queue.handleLookupResult(ticket.number, translation)
            return nil
        } catch {
            clients[ticket.session]?.queue.remove(ticket.number)
            return Self.refusalReply(to: original, error, epoch: epoch)
        }
    }

    /// Translates a PG's reply into messages for the client. Returns none if the request will be retried.
    package mutating func answers(
        to reply: OperationReply, on session: SessionID, epoch: Epoch, now: UInt64
    ) throws(WireError) -> [CephMessage] {
        // Of several attempts, only the first reply is forwarded.
        guard let pending = clients[session]?.queue.pending[reply.number] else { return [] }
        var errno: Int32
        switch reply.outcome {
        case .misdirected where pending.echo.isReplicaRead:
            clients[session]?.queue.remove(reply.number)
            // The client then asks the primary.
            return [CephObjectReply(to: pending.echo, result: -Errno.tryAgain, epoch: epoch).message]
        case .misdirected: return holdForRetry(reply, on: session, .dropped(at: now))
        // On this error a client would resend under a new number, and a write might be applied twice.
        case .done(Errno.tryAgain): return holdForRetry(reply, on: session, .postponed)
        case .done(Errno.awaitsSpace): return holdForRetry(reply, on: session, .awaitsSpace(since: now))
        case .done(let code): errno = code
        }
        // A clone of a clone does not learn that its parent was flattened. Where the parent had no data, it keeps
        // reading from the grandparent, even after the grandparent's snapshot was removed.
        if errno == Errno.stale, pending.request.snap != .head { errno = Errno.noEntry }
        clients[session]?.queue.remove(reply.number)
        if let data = pending.data, let run = clients[session]?.instance {
            images.recordCompletion(data, by: run, errno: errno, after: now - pending.since, reply.times, now: now)
        }
        var answer = CephObjectReply(to: pending.echo, result: -errno, epoch: epoch, version: reply.version)
        if errno == 0, case .outputs(let outputs) = pending.translation.format,
            case .notifyReply(let cookie) = outputs[0].format,
            case .notify(let payload, _)? = pending.request.steps.first, let output = reply.outputs.last
        {
            return try completeNotify(&answer, cookie, payload, reply.number, NotifyResult(decoding: output))
        }
        try pending.translation.fillResults(&answer, from: reply, errno: errno, by: names)
        return [answer.message]
    }

    private mutating func holdForRetry(
        _ reply: OperationReply, on session: SessionID, _ state: CephQueue.State
    ) -> [CephMessage] {
        clients[session]?.queue.set(state, of: reply.number)
        return []
    }

    // MARK: Watches

    /// All watchers have answered, or the notify has timed out. Returns the reply, followed by the completion event.
    private func completeNotify(
        _ answer: inout CephObjectReply, _ cookie: UInt64, _ payload: Bytes, _ number: UInt64,
        _ result: NotifyResult
    ) throws(WireError) -> [CephMessage] {
        answer.outputs = [.encoding(capacity: 8) { $0.writeU64(number) }]
        // An image has one owner, so only one native watcher answers. None does if the owner is a Ceph client, or may
        // have missed the notification.
        let hasOwner = result.answers.contains { names.isKnown($0.client) && !$0.payload.isEmpty }
        let speaker = result.answers.firstIndex { !names.isKnown($0.client) }
        let nativeReplies = result.answers.lazy.filter { !names.isKnown($0.client) }.map(\.payload)
        let agreement = ImageNotices.acceptingAnswer(among: nativeReplies)
        let isForOwner = ImageNotices.isRequestToOwner(payload)
        let isSilent = hasOwner || !result.missed.isEmpty && agreement == nil
        let spoken = agreement ?? ImageNotices.answer(to: payload, from: nativeReplies) ?? .empty
        let answers = Bytes.encoding { w in
            w.writeArray(result.answers.indices) { w, index in
                let answer = result.answers[index]
                w.writeU64(names.globalID(of: answer.client))
                w.writeU64(names.originalCookie(answer.cookie, of: answer.client))
                let speaks = !isForOwner || index == speaker && !isSilent
                w.writeBytes(names.isKnown(answer.client) ? answer.payload : speaks ? spoken : .empty)
            }
            w.writeArray(result.missed) { w, watcher in
                let (client, _, cookie) = names.identity(watcher)
                w.writeU64(client)
                w.writeU64(cookie)
            }
        }
        let event = CephWatchEvent(
            .complete, cookie: cookie, number: number, result: result.missed.isEmpty ? 0 : -Errno.timedOut,
            answers: answers)
        return [answer.message, event.message]
    }

    /// Translates a watch event for the client.
    package func event(_ event: WatchEvent, for session: SessionID) -> CephMessage? {
        guard let run = clients[session]?.instance else { return nil }
        let cookie = CephCookie.convert(event.cookie, of: run)
        switch event.kind {
        case .notification(let number, let notifier, let payload):
            return CephWatchEvent(
                .notification, cookie: cookie, number: number, payload: ImageNotices.translatedForCeph(payload),
                notifier: names.globalID(of: notifier)
            ).message
        case .disconnected(let errno):
            return CephWatchEvent(.disconnected, cookie: cookie, result: -errno).message
        }
    }

    // MARK: Images

    /// The encoded image statistics, for the report to the monitors.
    package mutating func imageUse(at osd: OSDID, now: UInt64) -> Bytes {
        let waiting = clients.values.flatMap { client in
            client.queue.pending.values.compactMap { pending in
                pending.data.map { (data: $0, client: client.instance, time: now - pending.since) }
            }
        }
        return ImageUseReport(images.collectImageUse(waiting, now: now), by: osd, at: now).encoded
    }

    // MARK: Time

    /// The waiting work that can proceed now, for one session or for all. `hasSpace` is called for PGs.
    package mutating func takeDue(
        of only: SessionID? = nil, now: UInt64, epoch: Epoch, hasSpace: (PGID) -> Bool
    ) -> ReadyWork {
        var all = ReadyWork()
        for session in only.map({ [$0] }) ?? clients.keys.sorted() {
            guard let due = clients[session]?.queue.takeReadyWork(now: now, epoch: epoch, hasSpace: hasSpace) else {
                continue
            }
            if due.needsResend { all.resends.append(session) }
            all.requests += due.requests.map { ($0, session) }
            for (number, serial, lookup) in due.lookups {
                guard let request = clients[session]?.queue.pending[number]?.request else { continue }
                all.lookups.append((lookup, request, Ticket(session: session, number: number, serial: serial)))
            }
        }
        return all
    }

    /// Limits the memory of requests that wait for space. Each client gets a share of the limit.
    package mutating func limitWaitingRequests(to limit: Int = waitingBytes) {
        let waiting = clients.mapValues(\.queue.waitingBytes).filter { $0.value > 0 }
        guard waiting.values.reduce(0, +) > limit else { return }
        for session in waiting.keys { clients[session]?.queue.evict(downTo: limit / waiting.count) }
    }

    /// The sessions whose clients have failed to resend a request. After reconnecting, they resend everything. See
    /// `CephQueue.isResendOverdue`.
    package mutating func overdue(now: UInt64, epoch: Epoch, since: (PGID) -> Epoch?) -> [SessionID] {
        clients.keys.sorted().filter {
            clients[$0]?.queue.isResendOverdue(now: now, epoch: epoch, since: since) == true
        }
    }
}

extension CephObjectReply.EchoedFields {
    /// True for a read that its client has sent to any member of the PG.
    fileprivate var isReplicaRead: Bool {
        !flags.contains(.write) && !flags.isDisjoint(with: [.balancesReads, .localizesReads])
    }
}
