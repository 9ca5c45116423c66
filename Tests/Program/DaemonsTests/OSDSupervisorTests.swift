import Commands
import Daemons
import Testing
import Wire

/// When the OSDs of `nacre up` go on without one of them, and when the process ends.
@Suite struct CompanionsTests {
    private let directories = ["osd.0", "osd.1", "osd.2"]

    private func failure(_ number: Int) -> CommandError { CommandError(errno: 5, "osd.\(number): a write failed") }

    /// One that serves, and has ended as soon as somebody asks.
    private func serve(_ number: Int, among companions: OSDSupervisor) async -> RunningDaemon {
        let error = failure(number)
        let osd = RunningDaemon(ready: directories[number], failed: { error }, stop: {})
        return await companions.add(osd, OSDID(Int32(number)), in: directories[number])
    }

    /// Nobody starts them again but a new process: one that lived on with too few would have its clients wait for ever.
    @Test func theProcessEndsWhenTooFewAreLeftOfThoseThatServed() async {
        let companions = OSDSupervisor(directories) { $0.count < 2 }
        let first = await serve(0, among: companions)
        let second = await serve(1, among: companions)
        _ = await serve(2, among: companions)
        #expect(await first.failed() == nil)
        let end = await second.failed()
        #expect(end?.errno == 5 && end?.description.hasPrefix(failure(1).description) == true)
    }

    /// Whoever is to start the process again waits for its end.
    @Test func aDaemonThatDoesNotStopDoesNotKeepTheProcess() async {
        await #expect(processExitsWith: .exitCode(5)) {
            try await ProcessRunner.run(endingSeconds: 1, announce: { _ in }) { serving in
                let hanging = RunningDaemon(
                    ready: "osd.0", failed: { CommandError(errno: 5, "a write failed") },
                    stop: { await withUnsafeContinuation { (_: UnsafeContinuation<Void, Never>) in } })
                serving(hanging)
            }
        }
    }

    /// Another start would find them as they are.
    @Test func thoseThatCannotStartAreLeftOutUntilNobodyIsLeft() async {
        let companions = OSDSupervisor(directories) { _ in false }
        #expect(await companions.goOn(without: directories[0], failure(0)) == nil)
        #expect(await companions.goOn(without: directories[1], failure(1)) == nil)
        #expect(await companions.goOn(without: directories[2], failure(2)) == failure(2))
    }

    /// The machines of a host have their disks from its gateway, whose data lies on other hosts, too.
    @Test func aHostThatOthersNeedGoesOnWithoutItsOnlyOSD() async {
        for isNeeded in [true, false] {
            let companions = OSDSupervisor([directories[0]], canSpare: { _ in true }, isNeeded: { isNeeded })
            let only = await serve(0, among: companions)
            #expect(await only.failed() == (isNeeded ? nil : failure(0)))
        }
    }

    /// It is not missed, however few are left.
    @Test func whatWasRemovedFromTheClusterEndsNothing() async {
        let companions = OSDSupervisor(directories, canSpare: { $0.isEmpty }, isRemoved: { $0 == "osd.1" })
        _ = await serve(0, among: companions)
        let removed = await serve(1, among: companions)
        #expect(await removed.failed() == nil)
    }
}
