import CephSession
import CephWire
import ClusterMap
import ImageFormat
import OSD
import Protocol
import Storage
import Testing
import Wire

/// Ceph clients that call a single OSD directly, without connections. Records the replies.
final class CephPeers {
    let osd: LoneOSD
    private(set) var history: History
    let pool = History.pool(1)
    private var requests = CephRequests(classes: .standard)
    private(set) var answers: [UInt64: [CephReadReply]] = [:]
    /// The kinds of the events that were sent to watchers.
    private(set) var events: [UInt8] = []
    private var tid: UInt64 = 0
    /// The stage times that the OSD reports in each reply.
    var times = RequestTimes()

    static let first = SessionID(1 << 62)
    static let second = SessionID(1 << 62 + 1)

    /// The capability of the second client; nil for all rights.
    private let capability: String?
    /// Lookups that have begun.
    private(set) var lookups: [(lookup: CephLookup, ticket: CephRequests.Ticket)] = []

    /// An OSD that serves a pool, and two clients.
    init(level: FormatLevel = .newest, secondMay capability: String? = nil) throws {
        self.capability = capability
        history = try History(pools: [pool])
        history.next { $0.flags.level = level }
        history.start()
        osd = try LoneOSD(Disk())
        osd.apply(history)
        osd.listener = { [unowned self] message, session in hear(message, session) }
        for (session, nonce) in [(Self.first, UInt32(7)), (Self.second, 8)] {
            let address = CephAddress(.any, try #require(CephAddress.Host("127.0.0.1")), port: 0, nonce: nonce)
            let client = CephClient(number: 4000 + UInt64(nonce), address: address, dialed: address)
            let isKnown = requests.opened(session, by: client)
            #expect(isKnown)
            if let capability, session == Self.second {
                osd.open(session, provenAs: "client.vms", capability, by: .client(client.name))
            } else {
                osd.open(session, by: .client(client.name))
            }
        }
    }

    private func hear(_ message: Message, _ session: SessionID) {
        do {
            switch message {
            case .operationReply(var reply) where session >= Self.first:
                reply.times = times
                for message in try requests.answers(
                    to: reply, on: session, epoch: history.newest, now: osd.nowMicroseconds)
                { try record(message) }
            case .watchEvent(let event):
                if let message = requests.event(event, for: session) { try record(message) }
            default: break
            }
        } catch { Issue.record("an answer makes no sense: \(error)") }
    }

    private func record(_ message: CephMessage) throws {
        guard message.kind == CephMessage.Kind.answer.rawValue else {
            var reader = ByteReader(message.front)
            _ = try reader.readU8()
            return events.append(try reader.readU8())
        }
        answers[message.tid, default: []].append(try CephReadReply(message))
    }

    /// Builds a request as a client would, with a new transaction id.
    func request(_ name: String, _ operations: [CephOperation]) -> CephObjectRequest {
        tid += 1
        let pg = pool.group(ofHash: pool.hash(of: ObjectName(name)))
        let writes = operations.contains { $0.code & 0x2000 != 0 }
        return CephObjectRequest(
            tid: tid, group: pg, epoch: history.newest, name: Bytes(name), operations,
            flags: writes ? [.write, .wantsOutputs] : [])
    }

    /// Sends a request, and advances the clock before it is answered.
    func send(_ request: CephObjectRequest, from client: SessionID = first, for milliseconds: UInt64 = 0) throws {
        try submit(request, from: client)
        if milliseconds > 0 { osd.stall(milliseconds) }
        osd.settle()
    }

    /// Sends all requests from the first client before the disk completes anything.
    func send(together requests: [CephObjectRequest]) throws {
        for request in requests { try submit(request, from: Self.first) }
        osd.settle()
    }

    private func submit(_ request: CephObjectRequest, from client: SessionID) throws {
        let mayWrite = capability == nil || client == Self.first
        switch try requests.translate(
            request, from: client, epoch: history.newest, now: osd.nowMicroseconds, allows: { _ in mayWrite })
        {
        case .perform(let operation): osd.receive(operation, from: client)
        case .answer(let message): try record(message)
        case .needsLookup: continueWaiting()
        case .postponed: break
        }
    }

    /// Resumes waiting requests. Returns the sessions whose clients must resend everything.
    @discardableResult
    func continueWaiting() -> [SessionID] {
        let hasSpace = history.maps.last?.pools[pool.id]?.quota?.isReached != true
        let due = requests.takeDue(now: osd.nowMicroseconds, epoch: history.newest) { _ in hasSpace }
        for (request, session) in due.requests { osd.receive(request, from: session) }
        lookups += due.lookups.map { ($0.lookup, $0.ticket) }
        osd.settle()
        return due.resends
    }

    /// Ends the oldest lookup.
    func endLookup(with result: CephLookup.Result) throws {
        let ticket = try #require(lookups.first?.ticket, "there is no lookup")
        lookups.removeFirst()
        if let refusal = requests.lookedUp(ticket, result, epoch: history.newest, allows: { _ in true }) {
            try record(refusal)
        }
        continueWaiting()
    }

    func setQuota(isReached: Bool) {
        var quota = PoolQuota()
        quota.isReached = isReached
        history.next { [pool] in $0.pools[pool.id]?.quota = quota }
        osd.apply(history)
    }

    func limitWaitingRequests(to bytes: Int) { requests.limitWaitingRequests(to: bytes) }

    /// Sends a request and returns its reply.
    func forward(_ name: String, _ operations: [CephOperation], from client: SessionID = first) throws -> CephReadReply
    {
        let request = request(name, operations)
        try send(request, from: client)
        return try #require(answers[request.tid]?.last, "there is no answer")
    }

    /// Has a client call a method of a class.
    func call(
        _ object: String, _ className: String, _ method: String, from client: SessionID = first,
        _ input: (inout ByteWriter) -> Void = { _ in }
    ) throws -> CephReadReply {
        try forward(object, [.call(className, method, input)], from: client)
    }

    /// Has a client create an image of 1 GiB, as librbd does.
    func createImage(_ header: String, features: UInt64 = 5) throws {
        let created = try call(header, "rbd", "create") { w in
            w.writeU64(1 << 30)
            w.writeU8(22)
            w.writeU64(features)
            w.writeString("rbd_data.1")
        }
        #expect(created.result == 0)
    }

    /// Advances the OSD to an epoch in which its PGs start a new interval.
    func beginAnew() {
        history.end()
        history.start(incarnation: 1)
        osd.apply(history)
    }

    /// The sessions whose clients have failed to resend a request in time.
    func overdue(leading: Bool = true) -> [SessionID] {
        requests.overdue(now: osd.nowMicroseconds, epoch: history.newest) { _ in leading ? Epoch(1) : nil }
    }

    /// The OSD's image statistics.
    func uses() throws -> [ImageUse] {
        try ImageUseReport(decoding: requests.imageUse(at: OSDID(0), now: osd.nowMicroseconds)).uses
    }

    /// Disconnects a client.
    func leave(_ client: SessionID) { requests.closed(client) }
}

extension CephOperation {
    static func write(_ text: String, at offset: UInt64 = 0) -> CephOperation {
        CephOperation(.write, (offset, UInt64(text.utf8.count), 0, 0), input: Bytes(text))
    }

    static func read(_ length: UInt64 = 100, at offset: UInt64 = 0) -> CephOperation {
        CephOperation(.read, (offset, length, 0, 0))
    }

    static func call(_ className: String, _ method: String, _ input: (inout ByteWriter) -> Void) -> CephOperation {
        let counts = UInt64(className.utf8.count) | UInt64(method.utf8.count) << 8
        let all = Bytes.encoding { w in
            w.writeRaw(Bytes(className + method))
            input(&w)
        }
        return CephOperation(.call, (counts, 0, 0, 0), input: all)
    }

    /// Begins a watch of 30 seconds.
    static let watch = CephOperation(.watch, (9, 0, 3 | 30 << 40, 0))

    var failing: CephOperation {
        var copy = self
        copy.flags |= Self.mayFail
        return copy
    }
}
