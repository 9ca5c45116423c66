import CommandSupport
import Tasks

/// Keeps the daemons of a host that shuts down, for as long as the guests of other hosts need them.
///
/// The first host gets the maintenance lock, and goes at once. The others wait until all guests have ended.
struct HostDeparture: Sendable {
    let cluster: ClusterStop
    let lock: OwnMaintenanceLock
    let daemons: HostDaemons

    /// Without a quorum, or with inactive PGs, waiting helps no guest.
    private static let answerTimeout = Duration.seconds(20)

    func wait(timeout: Duration) async throws {
        let poller = Poller(every: .seconds(2), timeout: timeout)
        var reported: String?
        repeat {
            guard let guest = try await withTimeout(Self.answerTimeout, then: .abandon, { try await neededBy() }) ?? nil
            else { return }
            if guest != reported { lock.administration.output.printMessage("waits, because \(guest)") }
            reported = guest
        } while await poller.next()
        lock.administration.output.printMessage("stops, although \(reported ?? "")")
    }

    /// A guest that needs this host; nil if it may stop.
    private func neededBy() async throws -> String? {
        let record = try await cluster.record()
        guard record?.isCommanded != true else { return nil }
        switch try await lock.requestDeparture(of: daemons) {
        case .mayStop: return nil
        case .followsOtherHost: if record == nil { try await cluster.stop(isCommanded: false) }
        case .isNeeded: break
        }
        return try await cluster.guests(besides: lock.host).first
    }
}
