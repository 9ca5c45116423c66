import Scenarios
import Testing

@Suite struct DiskNamesTests {
    private let moments = Moments()
    private let names: DiskNames
    private let disk: DiskModel

    init() throws {
        names = DiskNames(moments)
        names.begin(["rbd", "create", "vms/a", "--size=1M"])(.done)
        disk = try #require(names["vms/a"])
    }

    private func run(_ line: String, _ outcome: DiskNames.Outcome = .done) {
        names.begin(line.split(separator: " ").map(String.init))(outcome)
    }

    private func write(_ stamp: UInt64) {
        let change = Change(at: moments.next())
        disk.history.write(stamp, to: 100..<101, by: change)
        change.acknowledge(at: moments.next())
    }

    private func content(_ spec: String) -> [UInt64]? { names[spec]?.history.content(since: moments.next())?[100] }

    @Test func diskKeepsItsIdentityUnderNewNames() {
        run("rbd snap create vms/a@s")
        run("rbd rename vms/a vms/b")
        run("rbd migration prepare vms/b fast/a")
        run("osd pool rename fast spare")
        run("rbd snap rename spare/a@s spare/a@t")
        run("rbd create vms/a --size=1M")
        #expect(names.specs == ["spare/a", "spare/a@t", "vms/a"])
        #expect(names["spare/a"] === disk && names["vms/a"] !== disk)
    }

    @Test(arguments: ["vms/a", "fast/b"]) func abortOfMigrationForgetsItsTarget(name: String) {
        run("rbd migration prepare vms/a fast/b")
        run("rbd migration abort \(name)")
        #expect(names["fast/b"] == nil)
    }

    @Test func unknownOutcomeForgetsTheNameAndRefusalKeepsIt() {
        run("rbd rm vms/a", .refused)
        #expect(names["vms/a"] === disk && !disk.mayFail)
        run("rbd rename vms/a vms/b", .unknown)
        #expect(names.specs == [])
        run("rbd task add remove vms/b")
        #expect(disk.mayFail)
    }

    @Test func copiesAndRollbacksHaveTheContentOfTheirSnapshot() {
        write(1)
        run("rbd snap create vms/a@s")
        write(2)
        run("rbd clone vms/a@s vms/b")
        run("rbd cp vms/a vms/c")
        run("rbd snap rollback vms/a@s")
        #expect(["vms/a", "vms/b", "vms/c"].map(content) == [[1], [1], [2]])
    }

    @Test func interruptedShrinkMayOrMayNotHaveCutTheEnd() {
        write(1)
        run("rbd resize vms/a --size=1M --allow-shrink")
        run("rbd resize vms/a --size=256K --allow-shrink", .unknown)
        #expect(content("vms/a") == [1, 0])
    }
}
