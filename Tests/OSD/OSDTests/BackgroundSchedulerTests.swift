import OSD
import Protocol
import Testing

/// Background jobs get the time that clients leave.
@Suite struct BackgroundSchedulerTests {
    /// A scheduler whose clients have used this share of the last second.
    private func scheduler(load: Double) -> BackgroundScheduler {
        var scheduler = BackgroundScheduler()
        scheduler.load.tick(now: 0)
        scheduler.load.beginRequest(now: 0)
        scheduler.load.endRequest()
        scheduler.load.endOfTurn(now: UInt64(load * 1e6))
        scheduler.load.tick(now: 1_000_000)
        return scheduler
    }

    /// The share of the time in which a job works, with steps of 300 microseconds.
    private func workingShare(_ job: BackgroundJob, _ scheduler: BackgroundScheduler) -> Double {
        var scheduler = scheduler
        let paused = (0..<1000).reduce(0) { sum, _ in sum + scheduler.pause(after: job, took: 300) }
        return 300 / (300 + Double(paused))
    }

    @Test(arguments: BackgroundJob.allCases) func jobGetsTheSpareTime(job: BackgroundJob) {
        #expect(workingShare(job, scheduler(load: 0)) == 1)
        #expect((0.85...0.95).contains(workingShare(job, scheduler(load: 0.5))))
        #expect(abs(workingShare(job, scheduler(load: 0.8)) - (job == .rewriting ? 0.125 : 0.59)) < 0.01)
        #expect((0.01...0.26).contains(workingShare(job, scheduler(load: 1))))
    }

    @Test func jobsThatFreeSpaceGetHalfWhileSpaceIsShort() {
        var busy = scheduler(load: 1)
        busy.isSpaceShort = true
        #expect(
            BackgroundJob.allCases.filter { busy.share(of: $0) == 0.5 } == [.trimming, .removal, .rewriting, .folding])
    }

    @Test func waitingForAClientsCommitCountsAsLoadAndOtherCommitsDoNot() {
        var load = ClientLoad()
        load.tick(now: 0)
        load.beginRequest(now: 0)
        load.recordSubmission()
        load.endRequest()
        load.recordSubmission()
        load.endOfTurn(now: 100)
        load.recordCommit()
        load.endOfTurn(now: 250)
        load.recordCommit()
        load.endOfTurn(now: 900)
        load.tick(now: 1000)
        #expect(load.share == 0.25)
    }

    @Test func burstIsMeasuredBeforeTheNextTick() {
        var load = ClientLoad()
        load.tick(now: 0)
        for now in 100_000..<100_300 as Range<UInt64> { load.beginRequest(now: now) }
        #expect(load.share == 1)
    }

    /// Follows the backlog of the rewriter for some time.
    private func follow(seconds: UInt64, _ amount: (UInt64) -> UInt64) -> BackgroundScheduler {
        var busy = scheduler(load: 1)
        for now in stride(from: 10, through: seconds, by: 10) {
            busy.updateBacklogs(now: now, scrubInterval: 7 * 86_400) { $0 == .rewriting ? amount(now) : 0 }
        }
        return busy
    }

    @Test func backlogShowsItsEndAndALateJobGetsMore() {
        let (quick, slow) = (follow(seconds: 1000) { 5000 - $0 }, follow(seconds: 1000) { 500_000 - $0 })
        #expect(quick.backlogs.map(\.secondsLeft) == [4000] && quick.backlogs.map(\.isLate) == [false])
        #expect(slow.backlogs.map(\.isLate) == [true] && slow.share(of: .rewriting) == 4 * quick.share(of: .rewriting))
        #expect(follow(seconds: 1000) { 1000 - $0 }.backlogs.isEmpty)
    }

    @Test func onlyLastingGrowthIsReported() {
        #expect(follow(seconds: 8 * 3600) { $0 }.backlogs.map(\.keepsGrowing) == [true])
        #expect(follow(seconds: 5 * 3600) { $0 }.backlogs.map(\.keepsGrowing) == [false])
        // Bursts that grow, but are worked off in between.
        #expect(follow(seconds: 8 * 3600) { $0 % 1800 == 900 ? 1 : $0 }.backlogs.map(\.keepsGrowing) == [false])
    }
}
