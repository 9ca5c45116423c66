import DequeModule
import Protocol
import Storage
import Wire

/// The PG log: the newest operations in order, and the client requests that made them. Requests are kept longer than
/// operations (as dups), because a resend may come late.
public struct PGLog: Sendable {
    /// What is in the log, oldest first.
    package private(set) var entries = PackedEntries()
    /// Version of the newest operation: the last entry, or the tail of an empty log.
    public private(set) var head: Version
    /// Version of the newest operation that is no longer in the log.
    public private(set) var tail: Version
    /// The requests of trimmed entries, one batch per trim, oldest first.
    public private(set) var trimmed: Deque<DupBatch> = []
    private var trimmedCount = 0
    private var requests = KnownRequests()

    /// The result of a request.
    public struct Outcome: Hashable, Sendable {
        /// The version that the request made.
        public var version: Version
        /// The errno that the client got; 0 for success.
        public var errno: Int32
    }

    /// Requests whose entries were trimmed together.
    public struct DupBatch: Sendable {
        /// The version that the log was trimmed to.
        public var upTo: Version
        /// The requests, oldest first.
        public var requests: [RecordedRequest]

        public init(upTo: Version, requests: [RecordedRequest]) {
            self.upTo = upTo
            self.requests = requests
        }
    }

    /// An empty log after `tail`.
    public init(tail: Version = .zero) {
        self.tail = tail
        head = tail
    }

    /// A log of `entries` after `tail`. Entries must be in order.
    public init(tail: Version, entries: some Sequence<LogEntry>) {
        self.init(tail: tail)
        for entry in entries { append(entry) }
    }

    /// The log for one of the PGs that result from a split. Entries for objects of the other PGs become no-ops. They
    /// keep their positions, so that members still agree on versions.
    public func part(where isOwn: (ObjectID) -> Bool) -> PGLog {
        var part = PGLog(tail: tail)
        for batch in trimmed { part.remember(batch) }
        for entry in entries { part.append(isOwn(entry.object) ? entry : entry.asNoOp) }
        return part
    }

    public mutating func append(_ entry: LogEntry) {
        precondition(entry.version > head, "log entry \(entry.version) is not after \(head)")
        entries.append(entry)
        head = entry.version
        if entry.request != .none {
            requests.record(Outcome(version: entry.version, errno: entry.errno), of: entry.request)
        }
    }

    /// Adds a stored batch of trimmed requests. Batches must be added oldest first.
    public mutating func remember(_ batch: DupBatch) {
        trimmed.append(batch)
        trimmedCount += batch.requests.count
        for record in batch.requests where requests.outcome(of: record.request) == nil {
            requests.record(Outcome(version: record.version, errno: record.errno), of: record.request)
        }
    }

    /// The result of a client's request, if the log remembers it.
    public func outcome(of request: RequestID) -> Outcome? { requests.outcome(of: request) }

    /// True when `version` is an entry or the tail: a history that ends there is a prefix of this one.
    public func reaches(_ version: Version) -> Bool {
        if version == tail { return true }
        let index = entries.index(after: version)
        return index > 0 && entries.version(at: index - 1) == version
    }

    /// The entry of `version`.
    public func entry(_ version: Version) -> LogEntry? {
        let index = entries.index(after: version)
        guard index > 0, entries.version(at: index - 1) == version else { return nil }
        return entries[index - 1]
    }

    /// The entries after `version`, oldest first.
    public func entries(after version: Version) -> [LogEntry] { Array(entries[entries.index(after: version)...]) }

    /// Drops everything after `version`.
    public mutating func rewind(to version: Version) {
        while let last = entries.last, last.version > version {
            requests.forget([RecordedRequest(request: last.request, version: last.version, errno: last.errno)])
            entries.removeLast()
        }
        head = entries.isEmpty ? tail : entries.version(at: entries.count - 1)
    }

    /// Drops everything up to and including `version`, but keeps its requests. Drops the oldest requests if enough
    /// others remain.
    ///
    /// - Returns: the batch that was added, and the `upTo` of each batch that was dropped; the caller has to store both
    ///   changes.
    @discardableResult
    public mutating func trim(
        to version: Version, requestsKept: Int = PGLimits.requestsKept
    ) -> (added: DupBatch?, dropped: [Version]) {
        let number = entries.index(after: version)
        if number > 0 { tail = entries.version(at: number - 1) }
        var records: [RecordedRequest] = []
        records.reserveCapacity(number)
        for index in 0..<number {
            let record = entries.request(at: index)
            if record.request != .none { records.append(record) }
        }
        entries.removeFirst(number)
        var added: DupBatch?
        if !records.isEmpty {
            let batch = DupBatch(upTo: tail, requests: records)
            trimmed.append(batch)
            trimmedCount += records.count
            added = batch
        }
        var dropped: [Version] = []
        while let first = trimmed.first, trimmedCount - first.requests.count >= requestsKept {
            trimmed.removeFirst()
            trimmedCount -= first.requests.count
            dropped.append(first.upTo)
            requests.forget(first.requests)
        }
        return (added, dropped)
    }

    /// How far the log may be trimmed, given that everything up to `committed` is on every member's disk. The log is
    /// not trimmed until it reaches its limit; then it is trimmed down to the number of entries to keep.
    public func trimTarget(committed: Version, _ tuning: PGTuning = PGTuning()) -> Version {
        guard entries.count >= tuning.logCut else { return .zero }
        return min(entries.version(at: entries.count - tuning.logKept), committed)
    }
}
