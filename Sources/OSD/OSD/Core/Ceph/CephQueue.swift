import CephWire
import Protocol
import Storage
import Wire

/// A Ceph client's unanswered requests, and which of them may be submitted now. Requests for one object run in order. A
/// write that waits for space is overtaken only by unordered reads, watches, and writes that ask not to wait.
///
/// All times are in microseconds.
struct CephQueue {
    enum State: Equatable {
        /// The request was submitted to a PG.
        case submitted
        /// The PG has dropped the request, so the client must resend it.
        case dropped(at: UInt64)
        /// The request is submitted, or its lookup starts, as soon as nothing blocks it.
        case postponed
        case lookingUp(serial: UInt64)
        case awaitsSpace(since: UInt64)
        /// The request waits for space, and its data was freed. The client must resend it when there is space.
        case evicted
    }

    struct Pending {
        /// The fields that the reply echoes, from the newest attempt.
        let echo: CephObjectReply.EchoedFields
        var translation: CephTranslation
        /// The original request, kept while it needs a lookup.
        var original: CephObjectRequest?
        /// The request's image I/O; nil if it does not access image data.
        let data: CephDataRequest?
        /// When the first attempt arrived.
        let since: UInt64
        fileprivate(set) var state = State.submitted
        /// True if the request must not overtake a write.
        fileprivate let isOrdered: Bool

        init(_ asked: CephObjectRequest, _ translation: CephTranslation, since: UInt64) {
            (echo, self.translation, self.since) = (CephObjectReply.EchoedFields(asked), translation, since)
            original = translation.lookup == nil ? nil : asked
            data = CephDataRequest(asked, translation.request.steps)
            isOrdered =
                translation.request.isWrite ? !translation.request.renewsWatch : asked.flags.contains(.isOrdered)
        }

        var request: OperationRequest { translation.request }
        /// True if the request queues behind a write that waits for space.
        fileprivate var queuesBehindSpaceWait: Bool { isOrdered && request.dialect?.waitsForSpace == true }
    }

    /// Which later requests for the same object a request blocks.
    private enum BlockingScope: Comparable { case none, ordered, all }

    /// The work that can proceed now.
    struct ReadyWork {
        var requests: [OperationRequest] = []
        /// The lookups to start, with their request numbers.
        var lookups: [(number: UInt64, serial: UInt64, lookup: CephLookup)] = []
        /// True if there is now space for an evicted request.
        var needsResend = false
    }

    private(set) var pending: [UInt64: Pending] = [:]
    /// False if all requests are submitted, which is the usual case.
    private var mayHaveWaiting = false
    private var serial: UInt64 = 0

    /// How long a client may take to resend a request. After that, the OSD assumes that the client is unaware of the
    /// dropped request.
    private static let resendTimeout: UInt64 = 5_000_000
    /// How often a write is retried while there is no space. By then it may have become an overwrite, or may be
    /// refused.
    private static let probeInterval: UInt64 = 1_000_000
    /// The maximum number of concurrent lookups per client.
    private static let lookups = 8
    /// The bytes charged for each waiting request, in addition to its data.
    private static let overhead = 1024

    private static func blockingScope(of state: State) -> BlockingScope {
        switch state {
        case .submitted, .dropped: .none
        case .awaitsSpace, .evicted: .ordered
        case .postponed, .lookingUp: .all
        }
    }

    // MARK: Requests

    /// Adds a request, or a new attempt of it. True if it is to be submitted now.
    mutating func add(_ new: Pending, now: UInt64) -> Bool {
        var (new, hold) = (new, BlockingScope.none)
        let (number, object) = (new.request.id.number, new.request.object)
        if mayHaveWaiting {
            for (other, earlier) in pending where other < number && earlier.request.object == object {
                hold = max(hold, Self.blockingScope(of: earlier.state))
            }
        }
        if hold == .ordered, new.queuesBehindSpaceWait {
            new.state = .awaitsSpace(since: now)
        } else if hold == .all || new.translation.lookup != nil {
            new.state = .postponed
        }
        if new.state != .submitted { mayHaveWaiting = true }
        pending[number] = new
        return new.state == .submitted
    }

    mutating func remove(_ number: UInt64) { pending[number] = nil }

    /// Sets the state of a request that the PG did not execute.
    mutating func set(_ state: State, of number: UInt64) {
        // Of several attempts, only the newest counts, and its data may be gone.
        guard pending[number]?.state == .submitted else { return }
        pending[number]?.state = state
        mayHaveWaiting = true
    }

    /// Handles the result of a lookup. If `translation` is nil, the lookup is retried.
    mutating func handleLookupResult(_ number: UInt64, _ translation: CephTranslation?) {
        pending[number]?.state = .postponed
        guard let translation else { return }
        pending[number]?.translation = translation
        pending[number]?.original = nil
    }

    // MARK: Time

    /// The waiting requests that can proceed, in order. A lookup needs the map under which its request was sent.
    mutating func takeReadyWork(now: UInt64, epoch: Epoch, hasSpace: (PGID) -> Bool) -> ReadyWork {
        var due = ReadyWork()
        guard mayHaveWaiting else { return due }
        // A later write that is already submitted must return before earlier ones are resubmitted.
        var (lastSubmitted, lookups): ([ObjectID: UInt64], Int) = ([:], 0)
        for (number, entry) in pending {
            if case .lookingUp = entry.state { lookups += 1 }
            guard entry.state == .submitted, entry.isOrdered else { continue }
            lastSubmitted[entry.request.object] = max(number, lastSubmitted[entry.request.object] ?? 0)
        }
        var holds: [ObjectID: BlockingScope] = [:]
        for (number, entry) in pending.filter({ Self.blockingScope(of: $0.value.state) != .none }).sorted(by: {
            $0.key < $1.key
        }
        ) {
            let (object, hold) = (entry.request.object, holds[entry.request.object] ?? .none)
            var state = entry.state
            if hold == .ordered, entry.queuesBehindSpaceWait {
                if state == .postponed { state = .awaitsSpace(since: now) }
            } else if hold != .all, !entry.isOrdered || number > lastSubmitted[object] ?? 0 {
                switch state {
                case .evicted: if hasSpace(entry.request.group) { due.needsResend = true }
                case .awaitsSpace(let since) where now - since < Self.probeInterval && !hasSpace(entry.request.group):
                    break
                case .awaitsSpace, .postponed:
                    guard let lookup = entry.translation.lookup else {
                        due.requests.append(entry.request)
                        // This is only a probe, so the requests behind it would be refused too.
                        if state != .postponed, !hasSpace(entry.request.group) { holds[object] = .ordered }
                        state = .submitted
                        break
                    }
                    state = .postponed
                    guard lookups < Self.lookups, entry.request.epoch <= epoch else { break }
                    (lookups, serial) = (lookups + 1, serial + 1)
                    due.lookups.append((number, serial, lookup))
                    state = .lookingUp(serial: serial)
                case .submitted, .dropped, .lookingUp: break
                }
            }
            pending[number]?.state = state
            holds[object] = max(holds[object] ?? .none, Self.blockingScope(of: state))
        }
        mayHaveWaiting = pending.contains { Self.blockingScope(of: $0.value.state) != .none }
        return due
    }

    /// The memory used by requests that wait for space.
    var waitingBytes: Int {
        guard mayHaveWaiting else { return 0 }
        return pending.values.reduce(0) { sum, entry in
            Self.blockingScope(of: entry.state) == .ordered ? sum + entry.request.carried + Self.overhead : sum
        }
    }

    /// Frees the data of the newest requests that wait for space, until the rest use at most `limit` bytes.
    mutating func evict(downTo limit: Int) {
        var bytes = 0
        for (number, entry) in pending.sorted(by: { $0.key < $1.key }) {
            guard case .awaitsSpace = entry.state else { continue }
            bytes += entry.request.carried + Self.overhead
            guard bytes > limit else { continue }
            pending[number]?.translation.dropSteps()
            pending[number]?.original = nil
            pending[number]?.state = .evicted
        }
    }

    /// True if the client has failed to resend a request in time. Requests that now belong to another OSD are resent
    /// there. For a PG whose primary is this OSD, `since` returns the first epoch of the current interval, in which the
    /// PG dropped its requests.
    mutating func isResendOverdue(now: UInt64, epoch: Epoch, since: (PGID) -> Epoch?) -> Bool {
        var isOverdue = false
        // A request that waits for its epoch's map has not reached its PG yet.
        for (number, entry) in pending where entry.request.epoch <= epoch {
            let interval = since(entry.request.group)
            guard case .dropped(let time) = entry.state else {
                let isForgotten = interval.map { entry.request.epoch < $0 } ?? true
                if isForgotten { pending[number]?.state = .dropped(at: now) }
                continue
            }
            guard now - time >= Self.resendTimeout else { continue }
            if interval == nil || entry.request.renewsWatch { pending[number] = nil } else { isOverdue = true }
        }
        return isOverdue
    }
}

extension OperationRequest {
    /// True for a watch request. A client does not resend it, but issues a new one.
    fileprivate var renewsWatch: Bool { steps.contains { if case .watch = $0 { true } else { false } } }
}
