import NBD

/// The discovery log of one host. A read of its beginning fetches the entries again; other reads see the same ones.
/// For a host that wants events, the entries are also polled.
struct DiscoveryLog {
    private let requiresTLS: Bool
    private var entries: [DiscoveryEntry] = []
    private var generation = 0
    private var page: Page?
    private var waiting: (slot: Int, request: LogRequest)?
    /// Nil while a poll runs.
    private var secondsUntilPoll: Int? = NVMeLimits.discoveryPollSeconds
    private var polls = 0

    init(requiresTLS: Bool) { self.requiresTLS = requiresTLS }

    /// Nil if the request waits for `update`.
    mutating func read(_ request: LogRequest, slot: Int) throws(Status) -> [ReadPart]? {
        guard request.log == .discovery else { throw .invalidLogPage }
        if let page, request.offset > 0 { return try request.part(of: page) }
        guard waiting == nil else { throw .temporaryError }
        waiting = (slot, request)
        return nil
    }

    /// Returns the answer to the waiting request. `new` is nil if the entries are not available.
    mutating func update(_ new: [DiscoveryEntry]?) -> (slot: Int, Result<[ReadPart], Status>) {
        guard let (slot, request) = waiting.take() else { preconditionFailure("no request waits for entries") }
        guard let new else { return (slot, .failure(.temporaryError)) }
        replaceEntries(by: new)
        let page = Page.discovery(entries, generation: generation, requiresTLS: requiresTLS)
        self.page = page
        return (slot, Result { () throws(Status) in try request.part(of: page) })
    }

    /// A second has passed. If a poll is due, it returns the subsystems that need no check.
    mutating func tick() -> Set<String>? {
        guard let seconds = secondsUntilPoll else { return nil }
        secondsUntilPoll = seconds > 1 ? seconds - 1 : nil
        guard seconds <= 1 else { return nil }
        polls += 1
        return polls.isMultiple(of: NVMeLimits.pollsPerFullCheck) ? [] : Set(entries.map(\.subsystem))
    }

    /// Ends a poll, and returns true if the entries have changed. `new` is nil if they are not available.
    mutating func polled(_ new: [DiscoveryEntry]?) -> Bool {
        secondsUntilPoll = NVMeLimits.discoveryPollSeconds
        return replaceEntries(by: new ?? entries)
    }

    @discardableResult
    private mutating func replaceEntries(by new: [DiscoveryEntry]) -> Bool {
        guard new != entries else { return false }
        (entries, generation) = (new, generation + 1)
        return true
    }
}
