import CephClasses
import CephSession
import CephWire
import ClusterMap
import ImageFormat
import Protocol
import Storage
import Wire

/// What Ceph's clients have asked this OSD for, and have not been told yet. Their requests become requests of ours, so
/// that all that holds for those holds for them; and what a group answers becomes what they understand.
///
/// A request that a group does not know, since its interval is a newer one, is never refused: the client sends it again
/// under the newer map. So its number stays the same, and a write that was done before is not done twice.
package struct CephRequests {
    /// What is to be done with a request.
    package enum Outcome {
        case perform(OperationRequest)
        /// Nothing: this is the answer.
        case answer(CephMessage)
        /// Nothing yet: it needs a lookup, or an earlier request on the object has to wait. See `takeDue`.
        case putOff
    }

    /// Identifies a lookup in progress.
    package struct Ticket: Sendable {
        package let session: SessionID
        fileprivate let number: UInt64
        fileprivate let serial: UInt64
    }

    /// What has waited and can go on now.
    package struct Due {
        package var requests: [(request: OperationRequest, session: SessionID)] = []
        /// With the requests that they are for.
        package var lookups: [(lookup: CephLookup, request: OperationRequest, ticket: Ticket)] = []
        /// Sessions to end, so that their clients send all again.
        package var resends: [SessionID] = []
    }

    private struct Client {
        let client: CephClient
        /// The run by which requests, watches and the blocklist know it.
        let run: UInt64
        /// What the numbers of its requests begin with. Clients count from 1 with each start, and may get an earlier
        /// address again.
        let mark: UInt64
        var queue = CephQueue()
        /// The newest map that it was sent here.
        var told = Epoch.none
    }

    private var clients: [SessionID: Client] = [:]
    private var names = CephNames()
    private var images = CephImageUse()

    /// Bits of a request's number that count; those above them are the client's.
    private static let counterBits: UInt64 = 40
    /// Bytes of all requests that wait for space. Clients send the others again when there is space.
    package static let waitingBytes = 256 << 20

    /// Nobody is connected. All times are in microseconds.
    package init() {}

    // MARK: Clients

    /// A client has connected. False for one whose address says nothing.
    package mutating func opened(_ session: SessionID, by client: CephClient) -> Bool {
        guard let run = CephInstance.number(of: client.address) else { return false }
        let mark = client.number &* 0x9e37_79b9_7f4a_7c15 >> Self.counterBits
        clients[session] = Client(client: client, run: run, mark: mark << Self.counterBits)
        names.add(client.number, run)
        return true
    }

    package mutating func closed(_ session: SessionID) {
        guard let client = clients.removeValue(forKey: session) else { return }
        guard !clients.values.contains(where: { $0.run == client.run }) else { return }
        names.remove(client.run)
        images.forget(client.run)
    }

    /// Those that wait for an answer, in order.
    package var waiting: [SessionID] { clients.filter { !$0.value.queue.pending.isEmpty }.keys.sorted() }

    /// Notes that a client is sent the map of an epoch; false when it was before.
    package mutating func tells(_ epoch: Epoch, _ session: SessionID) -> Bool {
        guard let told = clients[session]?.told, told < epoch else { return false }
        clients[session]?.told = epoch
        return true
    }

    // MARK: Requests

    /// A client's request, under this OSD's map of `epoch`. `allows` says whether its key allows a request.
    package mutating func translate(
        _ request: CephObjectRequest, from session: SessionID, epoch: Epoch, now: UInt64,
        allows: (OperationRequest) -> Bool
    ) throws(WireError) -> Outcome {
        guard let (run, mark) = clients[session].map({ ($0.run, $0.mark) }) else {
            throw WireError("a request of a client that is gone")
        }
        let id = RequestID(client: run, number: mark | request.tid & (1 << Self.counterBits - 1))
        let translation: CephTranslation
        do throws(CephPlan.Refusal) {
            translation = try CephTranslation(request, id: id, found: nil, allows: allows)
        } catch {
            return .answer(Self.answer(to: request, error, epoch: epoch))
        }
        let since = clients[session]?.queue.pending[id.number]?.since ?? now
        let isDue = clients[session]?.queue.add(CephQueue.Pending(request, translation, since: since), now: now)
        return isDue == true ? .perform(translation.request) : .putOff
    }

    private static func answer(to request: CephObjectRequest, _ refusal: CephPlan.Refusal, epoch: Epoch) -> CephMessage
    {
        var answer = CephObjectAnswer(to: CephObjectAnswer.Echo(request), result: -refusal.errno, epoch: epoch)
        answer.results = Array(repeating: 0, count: refusal.operation ?? 0) + [answer.result]
        return answer.message
    }

    /// A lookup has ended. Returns the answer if the request is refused now; otherwise see `takeDue`.
    package mutating func lookedUp(
        _ ticket: Ticket, _ result: CephLookup.Result, epoch: Epoch, allows: (OperationRequest) -> Bool
    ) -> CephMessage? {
        guard let pending = clients[ticket.session]?.queue.pending[ticket.number],
            pending.state == .lookingUp(serial: ticket.serial), let original = pending.original
        else { return nil }
        do throws(CephPlan.Refusal) {
            let translation: CephTranslation? =
                if case .retry = result { nil } else {
                    try CephTranslation(original, id: pending.request.id, found: result, allows: allows)
                }
            clients[ticket.session]?.queue.lookedUp(ticket.number, translation)
            return nil
        } catch {
            clients[ticket.session]?.queue.remove(ticket.number)
            return Self.answer(to: original, error, epoch: epoch)
        }
    }

    /// What a client is told when a group has answered. Nothing where the request is tried again.
    package mutating func answers(
        to reply: OperationReply, on session: SessionID, epoch: Epoch, now: UInt64
    ) throws(WireError) -> [CephMessage] {
        // Of several attempts only the first answer is told.
        guard let pending = clients[session]?.queue.pending[reply.number] else { return [] }
        var errno: Int32
        switch reply.outcome {
        case .misdirected where pending.echo.mayBeReadElsewhere:
            clients[session]?.queue.remove(reply.number)
            // The client asks the OSD that leads.
            return [CephObjectAnswer(to: pending.echo, result: -Errno.tryAgain, epoch: epoch).message]
        case .misdirected: return tryAgain(reply, on: session, .dropped(at: now))
        // Told that, a client would send it under another number, and a write might be done twice.
        case .done(Errno.tryAgain): return tryAgain(reply, on: session, .postponed)
        case .done(Errno.awaitsSpace): return tryAgain(reply, on: session, .awaitsSpace(since: now))
        case .done(let code): errno = code
        }
        // A clone of a clone does not learn that its parent was flattened. It goes on reading the parent's parent where
        // that had no data, even after its snapshot was removed.
        if errno == Errno.stale, pending.request.snap != .head { errno = Errno.noEntry }
        clients[session]?.queue.remove(reply.number)
        if let data = pending.data, let run = clients[session]?.run {
            images.ended(data, by: run, errno: errno, after: now - pending.since, reply.times, now: now)
        }
        var answer = CephObjectAnswer(to: pending.echo, result: -errno, epoch: epoch, version: reply.version)
        if errno == 0, case .outputs(let outputs) = pending.translation.form, case .told(let cookie) = outputs[0].form,
            case .notify(let payload, _)? = pending.request.steps.first, let output = reply.outputs.last
        {
            return try notified(&answer, cookie, payload, reply.number, NotifyResult(decoding: output))
        }
        try pending.translation.complete(&answer, from: reply, errno: errno, by: names)
        return [answer.message]
    }

    private mutating func tryAgain(
        _ reply: OperationReply, on session: SessionID, _ state: CephQueue.State
    ) -> [CephMessage] {
        clients[session]?.queue.set(state, of: reply.number)
        return []
    }

    // MARK: Watches

    /// All watchers have answered, or the time is over: the client is told that, after the answer to its request.
    private func notified(
        _ answer: inout CephObjectAnswer, _ cookie: UInt64, _ payload: Bytes, _ number: UInt64,
        _ result: NotifyResult
    ) throws(WireError) -> [CephMessage] {
        answer.outputs = [.encoding(capacity: 8) { $0.writeU64(number) }]
        // An image has one owner, so one answers for ours, and none where the owner is a client of Ceph's or may not
        // have been heard.
        let hasOwner = result.answers.contains { names.isKnown($0.client) && !$0.payload.isEmpty }
        let speaker = result.answers.firstIndex { !names.isKnown($0.client) }
        let ours = result.answers.lazy.filter { !names.isKnown($0.client) }.map(\.payload)
        let agreement = ImageNotices.agreement(among: ours)
        let isForOwner = ImageNotices.asksOwner(payload)
        let isSilent = hasOwner || !result.missed.isEmpty && agreement == nil
        let spoken = agreement ?? ImageNotices.answer(to: payload, from: ours) ?? .empty
        let answers = Bytes.encoding { w in
            w.writeArray(result.answers.indices) { w, index in
                let answer = result.answers[index]
                w.writeU64(names.number(of: answer.client))
                w.writeU64(names.cookie(answer.cookie, of: answer.client))
                let speaks = !isForOwner || index == speaker && !isSilent
                w.writeBytes(names.isKnown(answer.client) ? answer.payload : speaks ? spoken : .empty)
            }
            w.writeArray(result.missed) { w, watcher in
                let (client, _, cookie) = names.shown(watcher)
                w.writeU64(client)
                w.writeU64(cookie)
            }
        }
        let event = CephWatchEvent(
            .complete, cookie: cookie, number: number, result: result.missed.isEmpty ? 0 : -Errno.timedOut,
            answers: answers)
        return [answer.message, event.message]
    }

    /// What a client that watches an object is told.
    package func event(_ event: WatchEvent, for session: SessionID) -> CephMessage? {
        guard let run = clients[session]?.run else { return nil }
        let cookie = CephCookie.own(event.cookie, of: run)
        switch event.kind {
        case .notification(let number, let notifier, let payload):
            return CephWatchEvent(
                .notification, cookie: cookie, number: number, payload: ImageNotices.told(payload),
                notifier: names.number(of: notifier)
            ).message
        case .disconnected(let errno):
            return CephWatchEvent(.disconnected, cookie: cookie, result: -errno).message
        }
    }

    // MARK: Images

    /// What clients do with images, for those who ask the monitors.
    package mutating func imageUse(at osd: OSDID, now: UInt64) -> Bytes {
        let waiting = clients.values.flatMap { client in
            client.queue.pending.values.compactMap { pending in
                pending.data.map { (data: $0, client: client.run, time: now - pending.since) }
            }
        }
        return ImageUseReport(images.uses(waiting, now: now), by: osd, at: now).encoded
    }

    // MARK: Time

    /// What has waited and can go on now: for one session, or for all. `hasSpace` is asked about groups.
    package mutating func takeDue(
        of only: SessionID? = nil, now: UInt64, epoch: Epoch, hasSpace: (PGID) -> Bool
    ) -> Due {
        var all = Due()
        for session in only.map({ [$0] }) ?? clients.keys.sorted() {
            guard let due = clients[session]?.queue.takeDue(now: now, epoch: epoch, hasSpace: hasSpace) else {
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

    /// Bounds the memory of requests that wait for space: each client keeps its share.
    package mutating func boundWaiting(to limit: Int = waitingBytes) {
        let waiting = clients.mapValues(\.queue.waitingBytes).filter { $0.value > 0 }
        guard waiting.values.reduce(0, +) > limit else { return }
        for session in waiting.keys { clients[session]?.queue.evict(downTo: limit / waiting.count) }
    }

    /// Sessions of clients that should have sent a request again and have not: on another connection they send all
    /// again. See `CephQueue.isOverdue`.
    package mutating func overdue(now: UInt64, epoch: Epoch, since: (PGID) -> Epoch?) -> [SessionID] {
        clients.keys.sorted().filter { clients[$0]?.queue.isOverdue(now: now, epoch: epoch, since: since) == true }
    }
}

extension CephObjectAnswer.Echo {
    /// True for a read that its client has sent to any member of the group.
    fileprivate var mayBeReadElsewhere: Bool {
        !flags.contains(.write) && !flags.isDisjoint(with: [.balancesReads, .readsNearby])
    }
}
