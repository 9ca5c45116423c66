import Authentication
import CommandSupport
import Dashboard
import DashboardServer
import Glibc
import JSONTree
import MonitorModel
import Reports
import Testing
import Wire

@Suite struct JobTests {
    private func job(_ id: String, of user: String = "anna", pool: Name? = nil) -> Job {
        let entry = AuditEntry(
            user: user, entity: "client.team", address: "", pool: pool, command: "", outcome: "started")
        return Job(id: id, operation: "", start: entry, now: 0)
    }

    private func requester(_ user: String, entity: String = "client.team", mon: String = "allow rw") throws -> Requester
    {
        Requester(
            user: user, key: .init(name: try #require(EntityName(entity)), secret: nil, capabilities: ["mon": mon]))
    }

    @Test func restartFailsRunningJobs() throws {
        var table = JobTable(now: 0)
        for id in ["done", "running"] { try table.add(job(id)) }
        table.update("done") { $0.end(with: nil, now: 1) }
        let restarted = JobTable(stored: try [Job](json: table.stored.json()), now: 2)
        #expect(restarted.unlogged.map(\.failure?.errno) == [nil, EINTR])
    }

    @Test func resultIsOnlyForItsUser() throws {
        var (table, transcript) = (JobTable(now: 0), Transcript())
        transcript.append("{\"secret_key\":\"sesame\"}\r\n".utf8)
        try table.add(job("1"))
        table.update("1") {
            $0.show(transcript)
            $0.end(with: nil, now: 0)
        }
        let anna = try requester("anna")
        #expect(try table.job("1", for: anna, now: 0).report.result?["secret_key"] == .text("sesame"))
        #expect(try table.job("1", for: anna, now: JobTable.resultSeconds + 1).report.result == nil)
        #expect(try table.job("1", for: requester("root", mon: "allow *"), now: 0).report.result == nil)
        for json in [table.stored.json(), table.all(for: anna).json(), table.stored.map { $0.record(at: "a") }.json()] {
            #expect(!String(json).contains("sesame"))
        }
        for other in [try requester("ben"), try requester("anna", entity: "client.other")] {
            #expect(table.all(for: other).isEmpty)
            #expect(throws: WebError.self) { try table.job("1", for: other, now: 0) }
        }
    }

    @Test func hostsShowTheSameJobs() throws {
        var (own, lost, anna) = (JobTable(now: 0), job("1"), try requester("anna"))
        try own.add(lost)
        lost.end(with: CommandError(errno: EINTR, "interrupted by the loss of mon.c"), now: 5)
        let shared = [lost.record(at: "c"), job("2").record(at: "a"), job("3", of: "ben").record(at: "a")]
        let lists = [JobTable(stored: own.stored, now: 9), JobTable(now: 9)].map {
            $0.all(for: anna, besides: shared).map(\.report)
        }
        #expect(lists[0].map(\.id) == ["2", "1"] && lists[0].json() == lists[1].json())
        #expect(throws: WebError.self) { try own.job("3", for: anna, besides: shared, now: 9) }
    }

    @Test func oldFailureGivesNoAdvice() throws {
        var table = JobTable(now: 0)
        let (anna, failure) = (try requester("anna"), CommandError(errno: EBUSY, "it is half done: run it again"))
        try table.add(job("1"))
        table.update("1") { $0.end(with: failure, now: 0) }
        #expect(try table.job("1", for: anna, now: 1).failure == failure)
        #expect(try table.job("1", for: anna, now: JobTable.adviceSeconds + 1).report.error == "it is half done")
        #expect(table.all(for: anna).map(\.report.error) == ["it is half done"])
        #expect(job("").outcome(failure).outcome == "failed: it is half done")
    }

    @Test func hostIsLostOnlyAfterItsGrace() {
        var hosts = LostHosts()
        let start = ContinuousClock.now, steps: [Set<String>] = [["b", "c"], ["c"], ["b", "c"]]
        let lost = steps.enumerated().map { hosts.update(missing: $1, now: start + LostHosts.grace / 2 * $0) }
        #expect(lost == [[], [], ["c"]])
    }

    @Test func runningJobsAreLimited() throws {
        var table = JobTable(now: 0)
        for user in 0..<JobTable.runningLimit / JobTable.runningLimitPerUser {
            for _ in 0..<JobTable.runningLimitPerUser { try table.add(job("", of: "\(user)")) }
            #expect(throws: WebError.self) { try table.add(job("", of: "\(user)")) }
        }
        #expect(throws: WebError.self) { try table.add(job("")) }
    }

    @Test func runningJobIsNeverForgotten() throws {
        var table = JobTable(now: 0)
        try table.add(job("long"))
        for number in 1...JobTable.limit {
            try table.add(job("\(number)"))
            table.update("\(number)") { $0.end(with: nil, now: number) }
        }
        #expect(table.stored.map(\.report.id) == ["long"] + (2...JobTable.limit).map { "\($0)" })
    }

    @Test func entryOfAPoolLacksTheMessage() {
        let failure = CommandError(errno: EBUSY, "other/clone needs it")
        #expect(job("").outcome(failure).outcome == "failed: other/clone needs it")
        #expect(job("", pool: "vms").outcome(failure).outcome == "failed: Device or resource busy")
    }

    @Test func transcriptSeparatesProgressFromLines() {
        var transcript = Transcript()
        for byte in "\rBacking up: 7% complete...nacre: note\r\n\rBacking up: 50% complete...".utf8 {
            transcript.append([byte])
        }
        #expect(transcript.progress == 0.5 && transcript.lines == ["note"])
        transcript.append("\rBacking up: failed.\r\nnacre: no space\r\n".utf8)
        #expect(transcript.takeError() == "no space")
        #expect(transcript.lines == ["note"])
    }

    @Test func transcriptIsBounded() {
        var transcript = Transcript()
        for _ in 0...Transcript.lineLimit { transcript.append((String(repeating: "x", count: 5000) + "\n").utf8) }
        #expect(transcript.lines.map(\.count) == Array(repeating: Transcript.lineBytes, count: Transcript.lineLimit))
    }
}
