import Scenarios
import Testing

@Suite struct PlanTests {
    private let text = """
        expect bytes: a symptom
        world hosts=4 loops=2
        run auth caps client.x mon 'profile rbd'
        run rbd create vms/a --size=1M --image-shared
        start name=m1 client=nvme disk=vms/a fills=true
        load machine=m1 programs=4
        interrupt 20 rbd rm vms/a
        fault kind=cut host=1 other=2 seconds=40
        wait 100
        stop m1

        """

    @Test func planIsWrittenAsItWasRead() throws {
        let plan = try Plan(parsing: "# A comment.\n\n" + text)
        #expect(plan.description == text && plan.steps[0] == .run(["auth", "caps", "client.x", "mon", "profile rbd"]))
    }

    @Test(arguments: [
        ("wait soon", "line 1: 'wait' is no step, or lacks its argument"),
        ("\nstart client=iscsi", "line 2: 'client=iscsi' has no valid value: give nbd, qemu, device, nvme"),
        ("world hosts=2", "a world needs at least 3 hosts, and at most 9 OSDs"),
        ("load span=-1", "'load span=-1' has a number that is out of range, or no such host"),
        ("fault kind=stall host=3", "'fault kind=stall host=3' has a number that is out of range, or no such host"),
    ])
    func wrongPlanIsRefused(text: String, message: String) {
        #expect(#expect(throws: PlanError.self) { try Plan(parsing: text) }?.description == message)
    }

    @Test func reductionKeepsOnlyWhatTheFailureNeeds() throws {
        func fails(_ plan: Plan) -> Bool {
            ["loops=2", "rbd create", "client=nvme", "kind=cut"].allSatisfy(plan.description.contains)
        }
        let reduced = try Plan(parsing: text).reduced { $0.firstIndex(where: fails) }
        #expect(
            reduced.description == """
                expect bytes: a symptom
                world loops=2
                run rbd create vms/a --size=1M
                start name=m1 client=nvme disk=vms/a
                fault kind=cut host=1 other=2 seconds=40

                """)
    }

    @Test func linesWithoutEffectAreNamed() throws {
        let plan = try Plan(parsing: "world gateways=1 full=true\nstop m0\nstart\nstop m0\nfault kind=handover host=1")
        #expect(plan.ignoredLines == ["full=true", "stop m0", "fault kind=handover host=1"])
    }
}
