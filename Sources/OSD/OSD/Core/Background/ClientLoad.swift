import Protocol
import Wire

/// Measures how much of the time an OSD works for clients: it handles their requests, or their reads and writes wait for
/// its disk. So the measure fits any disk and any processor, and background work that delays clients raises it.
package struct ClientLoad {
    /// The share of the last moments, from 0 to 1. It rises at once, and halves with each quiet tick.
    package private(set) var share = 0.0
    /// True if the last second had so many requests that background work keeps few of its own in flight.
    package private(set) var isBusy = false

    /// True while a client's message is handled.
    private var isServing = false
    private var requests = 0
    /// Times are microseconds.
    private var busySince: UInt64?
    private var busyTime: UInt64 = 0
    private var lastTick: UInt64?
    /// The transactions in flight, and how many of them must commit before a client's last one has. They commit in order.
    private var (uncommitted, awaitedCommits) = (0, 0)
    /// The token of a client's last read or load, until it completes.
    private var awaitedRead: UInt64?

    /// A burst of requests is measured before the next tick.
    private static let requestsPerSample = 128

    package init() {}

    /// What the OSD submits to its store until `endRequest` is for a client.
    @inline(__always)
    package mutating func beginRequest(now: @autoclosure () -> UInt64) {
        (isServing, requests) = (true, requests &+ 1)
        if busySince == nil { busySince = now() }
        if requests % Self.requestsPerSample == 0 { tick(now: now()) }
    }

    package mutating func endRequest() { isServing = false }

    package mutating func recordSubmission() {
        uncommitted += 1
        if isServing { awaitedCommits = uncommitted }
    }

    package mutating func recordCommit() {
        (uncommitted, awaitedCommits) = (uncommitted - 1, max(0, awaitedCommits - 1))
    }

    package mutating func recordRead(_ token: UInt64) { if isServing { awaitedRead = token } }

    package mutating func recordCompletion(_ token: UInt64) { if awaitedRead == token { awaitedRead = nil } }

    @inline(__always)
    package mutating func endOfTurn(now: @autoclosure () -> UInt64) {
        guard let since = busySince, awaitedCommits == 0, awaitedRead == nil else { return }
        (busyTime, busySince) = (busyTime + max(now(), since) - since, nil)
    }

    package mutating func tick(now: UInt64) {
        if let since = busySince { (busyTime, busySince) = (busyTime + max(now, since) - since, now) }
        defer { (busyTime, lastTick) = (0, now) }
        guard let lastTick, now > lastTick else { return }
        let latest = min(1, Double(busyTime) / Double(now - lastTick))
        share = max(latest, (share + latest) / 2)
    }

    package mutating func secondPassed() { (isBusy, requests) = (requests >= OSDLimits.busyOperationsPerSecond, 0) }
}

extension PGMessage {
    /// True if the message replicates a write that a client waits for.
    @inline(__always)
    var isClientWrite: Bool {
        switch body {
        case .flatWrite: true
        case .replicate(let entry, _, _): entry.request != .none
        case .replicateTogether(let entries, _, _): entries.last?.request != RequestID.none
        default: false
        }
    }
}
