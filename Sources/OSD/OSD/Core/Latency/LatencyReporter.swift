import Protocol
import Wire

/// Makes an OSD's `LatencyReport` once a second.
struct LatencyReporter {
    private var disk = DiskMeter()
    var links = LinkMeter()
    private var unsent: LatencyReport?
    private var lastTick: UInt64?
    private var wasStalled = false

    /// A sample is discarded if its two ticks are this many milliseconds apart.
    private static let stallMilliseconds: UInt64 = 500

    mutating func tick(now: UInt64) {
        if let lastTick, now - lastTick >= Self.stallMilliseconds { wasStalled = true }
        lastTick = now
    }

    mutating func secondPassed(on osd: OSDID, _ sessions: PeerSessions, _ environment: some OSDEnvironment) {
        var report = LatencyReport()
        let store = environment.store
        report.hardware = .init(
            isRotational: environment.isDiskRotational, hasSeparateJournal: store.hasSeparateJournal)
        disk.measure(store.takeDeviceActivity(), runnableTime: environment.runnableMicroseconds, into: &report)
        if wasStalled { report.disk = nil }
        wasStalled = false
        // In a large cluster, each OSD measures the peers whose IDs follow its own. So every OSD is measured.
        let peers = sessions.peers.sorted()
        let measured = (peers.filter { $0 > osd } + peers.filter { $0 < osd }).prefix(LatencyReport.maxLinks)
        report.links = links.measure(
            measured.flatMap { peer in
                [sessions.session(to: peer), sessions.sessionForReplies(to: peer)].compactMap { session in
                    guard let session, let state = environment.transportState(of: session) else { return nil }
                    return LinkMeter.Connection(peer, session, state)
                }
            })
        unsent = report
    }

    /// Returns each report only once.
    mutating func takeReport() -> LatencyReport? { unsent.take() }
}
