import Glibc
import Monitor
import Testing
import Wire

/// The monitors keep the disks and keys of NVMe hosts.
@Suite struct NVMeTests {
    private static let host = ["host": "nqn.2020-01.org.example:a"]

    private func disk(attachment: UInt64) -> NVMeDisk {
        NVMeDisk(
            uuid: "0b5c1f6e-0000-8000-8000-000000000001", identity: "c.1.a", pool: 1, namespace: "", imageId: "a",
            attachment: attachment)
    }

    @Test func delayedRequestsKeepNewerAttachment() throws {
        let world = try World(), (old, new) = (disk(attachment: 1), disk(attachment: 2))
        for disk in [old, new, old] {
            #expect(try world.run(NVMeRequest.admit, Self.host, input: disk.json()).errno == 0)
        }
        #expect(try world.run(NVMeRequest.forget, Self.host, input: [old].json()).errno == 0)
        try world.restart()
        #expect(try NVMeHost(json: try world.run(NVMeRequest.host, Self.host).output).disks == [new])
        #expect(try world.run(NVMeRequest.forget, Self.host, input: [new].json()).errno == 0)
        #expect(try world.run("nvme ls").output == Bytes("[]"))
    }

    @Test func keyIsReplacedInTwoStepsAndNeverShown() throws {
        let world = try World()
        func keys(after verb: String, errno: Int32 = 0) throws -> [String] {
            #expect(try world.run("nvme key \(verb)", Self.host).errno == errno)
            return try [String](json: try world.run(NVMeRequest.keys, Self.host).output)
        }
        #expect(try keys(after: "rotate", errno: ENOENT).isEmpty)
        let first = try keys(after: "create")
        #expect(try keys(after: "create") == first && keys(after: "retire") == first)
        let both = try keys(after: "rotate")
        try #require(Set(both).count == 2 && [both[1]] == first)
        #expect(try keys(after: "rotate", errno: EBUSY) == both)
        let shown =
            try ["nvme ls", "report", "config-key dump"].map { String(try world.run($0).output) }
            + [String(try world.run(NVMeRequest.host, Self.host).output)] + world.core.records.log(.audit).map(\.text)
        for key in both { #expect(!shown.joined().contains(key)) }
        #expect(try keys(after: "retire") == [both[0]])
        #expect(try keys(after: "rm").isEmpty)
    }

    @Test func hostsNeedLevelEleven() throws {
        let world = try World { $0.flags.level = FormatLevel(rawValue: 10) }
        for command in ["nvme key create", NVMeRequest.admit] {
            #expect(try world.run(command, Self.host).errno == EOPNOTSUPP)
        }
    }
}
