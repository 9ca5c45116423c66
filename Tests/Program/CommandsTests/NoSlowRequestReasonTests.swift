import ImageCommands
import Protocol
import RBD
import Testing
import Wire

/// What `nacre slow` prints when it has no request to show.
@Suite struct NoSlowRequestReasonTests {
    private let ceph = "client.4123 10.0.0.5:0/3041"
    private let own = "nbd@opal:17"
    private let osds = [OSDID(0), OSDID(1), OSDID(2)]

    private func reason(_ users: [(String, Bool)], _ gap: NoSlowRequestReason.ReportingGap?) throws -> String {
        let users = users.map { name, hasReported in
            (user: Watcher(client: 1, cookie: 1, name: name, timeoutMilliseconds: 1), hasReported: hasReported)
        }
        return NoSlowRequestReason.reason(try ImageSpec(spec: "rbd/disk"), users, gap: gap)
    }

    @Test func missingReportsAreExplained() throws {
        let nothing = "no request to 'rbd/disk' took long"
        #expect(try reason([(own, true), (ceph, false)], nil) == nothing)
        #expect(try reason([(own, true)], .level) == nothing)
        #expect(try reason([], .level).contains("is open nowhere"))
        #expect(try reason([(own, false)], nil) == "\(own) did not report: old releases do not record requests")
        for gap in [.level, .monitors("why"), .osds(1, of: 3)] as [NoSlowRequestReason.ReportingGap] {
            let text = try reason([(own, true), (ceph, true)], gap)
            #expect(text.hasPrefix("\(ceph) did not report: Ceph's clients do not record requests, and "))
        }
    }

    @Test func reportsAreCompleteOnlyWithAllOSDsAndLevel2() {
        #expect(NoSlowRequestReason.ReportingGap(FormatLevel(rawValue: 2), osds, reported: Set(osds)) == nil)
        #expect(NoSlowRequestReason.ReportingGap(.oldest, osds, reported: Set(osds)) == .level)
        #expect(
            NoSlowRequestReason.ReportingGap(FormatLevel(rawValue: 2), osds, reported: [OSDID(1)]) == .osds(2, of: 3))
    }
}
