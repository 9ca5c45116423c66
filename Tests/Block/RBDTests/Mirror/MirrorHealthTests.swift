import ClientTestSupport
import ImageMirroring
import RBD
import Reports
import Sites
import Testing

/// When a service reports that the other site does not answer.
@Suite struct MirrorHealthTests {
    private let sites = TwoSites(seed: 1)

    /// The seconds after the start of a fault at which the service blames the other site.
    private func secondsOfWarning(after fault: @escaping @Sendable (SiteProcess) -> Void) -> [Int]? {
        nonisolated(unsafe) var found: [Int]?
        sites.time.begin {
            do { found = try await watch(fault) } catch { Issue.record(error) }
        }
        _ = sites.time.run(atMost: 600_000) { found != nil }
        return found
    }

    private func watch(_ fault: (SiteProcess) -> Void) async throws -> [Int] {
        let mirrors = (0..<2).map { PoolMirror(sites.process("operator", at: $0)) }
        for site in 0..<2 { try await mirrors[site].enable(.image, siteName: TwoSites.token(site).name) }
        try await mirrors[1].pair(with: TwoSites.token(0), as: TwoSites.token(1))
        let process = sites.process("service", at: 0), worker = PoolWorker(process, name: "service") { _ in }
        process.task = sites.time.begin { await worker.run() }
        defer { process.kill() }
        await sites.time.pause(60_000)
        fault(process)
        var seconds: [Int] = []
        for second in 1...200 {
            await sites.time.pause(1000)
            let problems = await worker.healthReport { false }.problems
            if problems.contains(where: { $0.check == .mirrorPeerAway }) { seconds.append(second) }
        }
        return seconds
    }

    @Test func brokenLinkIsReportedUntilItIsRepaired() throws {
        let seconds = try #require(secondsOfWarning { _ in sites.cut(0, 1, for: 90_000) })
        #expect(Set(seconds).isSuperset(of: 35...89) && Set(seconds).isSubset(of: 25...120))
    }

    @Test func suspendedServiceDoesNotBlameOtherSite() {
        #expect(secondsOfWarning { $0.suspend(for: 90_000) } == [])
    }

    @Test func resumedServiceReportsLinkThatStaysBroken() throws {
        let seconds = secondsOfWarning {
            sites.cut(0, 1, for: 300_000)
            $0.here.world.cut($0.here, for: 90_000)
        }
        #expect((119...130).contains(try #require(seconds?.first)) && seconds?.last == 200)
    }
}
