import CommandSupport
import Daemons
import Testing
import Wire

/// When `nacre up` continues without one of its OSDs, and when it exits.
@Suite struct OSDSupervisorTests {
    private let directories = ["osd.0", "osd.1", "osd.2"]

    private func failure(_ number: Int) -> CommandError { CommandError(errno: 5, "osd.\(number): a write failed") }

    /// Adds a running OSD that reports a failure as soon as `failed` is called.
    private func serve(_ number: Int, among supervisor: OSDSupervisor) async -> RunningDaemon {
        let error = failure(number)
        let osd = RunningDaemon(ready: directories[number], failed: { error }, stop: {})
        return await supervisor.add(osd, OSDID(Int32(number)), in: directories[number])
    }

    /// Only a new process restarts OSDs. If this one continued with too few, its clients would wait forever.
    @Test func processExitsWhenTooFewOSDsRemain() async {
        let supervisor = OSDSupervisor(directories) { $0.count < 2 }
        let first = await serve(0, among: supervisor)
        let second = await serve(1, among: supervisor)
        _ = await serve(2, among: supervisor)
        #expect(await first.failed() == nil)
        let end = await second.failed()
        #expect(end?.errno == 5 && end?.description.hasPrefix(failure(1).description) == true)
    }

    /// The service manager restarts the process only after it has exited.
    @Test func hungDaemonDoesNotPreventExit() async {
        await #expect(processExitsWith: .exitCode(5)) {
            try await ProcessRunner.run(as: "test", endingSeconds: 1, announce: { _ in }) { serving in
                let hanging = RunningDaemon(
                    ready: "osd.0", failed: { CommandError(errno: 5, "a write failed") },
                    stop: { await withUnsafeContinuation { (_: UnsafeContinuation<Void, Never>) in } })
                serving(hanging)
            }
        }
    }

    /// A restart would not help these OSDs.
    @Test func startFailuresAreToleratedUntilNoOSDRemains() async {
        let supervisor = OSDSupervisor(directories) { _ in false }
        #expect(await supervisor.proceed(without: directories[0], failure(0)) == nil)
        #expect(await supervisor.proceed(without: directories[1], failure(1)) == nil)
        #expect(await supervisor.proceed(without: directories[2], failure(2)) == failure(2))
    }

    /// The host's virtual machines need its gateway, whose data is also stored on other hosts.
    @Test func hostWithNeededGatewaySurvivesLossOfItsOnlyOSD() async {
        for isNeeded in [true, false] {
            let supervisor = OSDSupervisor([directories[0]], canSpare: { _ in true }, isNeeded: { isNeeded })
            let only = await serve(0, among: supervisor)
            #expect(await only.failed() == (isNeeded ? nil : failure(0)))
        }
    }

    /// A removed OSD does not count as a loss, however few are left.
    @Test func removedOSDDoesNotEndProcess() async {
        let supervisor = OSDSupervisor(directories, canSpare: { $0.isEmpty }, isRemoved: { $0 == "osd.1" })
        _ = await serve(0, among: supervisor)
        let removed = await serve(1, among: supervisor)
        #expect(await removed.failed() == nil)
    }
}
