import CommandSupport
import Synchronization
import Testing

/// How commands use the environment, and how the program's name affects their output.
@Suite struct CallingTests {
    private func calling(
        _ program: ProgramName, _ environment: [String: String], _ typed: [String] = ["ls"]
    ) throws -> (Invocation, [String]) {
        var arguments = typed
        let calling = try Invocation(program, environment: { environment[$0] }, arguments: &arguments)
        return (calling, arguments)
    }

    @Test func cephProgramsHonourCephVariables() throws {
        let environment = ["CEPH_ARGS": " -m far:1 --id x  --pool p2 --keyring=/k", "CEPH_CONF": "/f"]
        for program in [ProgramName.rbd, .ceph, .rados] {
            let (calling, arguments) = try calling(program, environment)
            #expect(calling.cluster.monitors == "far:1" && calling.cluster.file == nil)
            #expect(calling.identity.id == "x" && calling.identity.keyring == "/k")
            #expect(arguments == ["--pool", "p2", "ls"])
        }
        #expect(try calling(.rbd, ["CEPH_CONF": "/f"]).0.cluster.file == "/f")
        #expect(try calling(.rbd, ["CEPH_KEYRING": "/k"]).0.identity.keyring == "/k")
        let (own, arguments) = try calling(.nacre, environment)
        #expect(own.cluster.isEmpty() && own.identity.id == nil && arguments == ["ls"])
        #expect(throws: CommandError.self) { try calling(.rbd, ["CEPH_ARGS": "-m"]) }
    }

    @Test func nacreVariablesTakePrecedence() throws {
        var environment = [
            "CEPH_ARGS": "-m far:1 -k /k", "CEPH_CONF": "/f", "NACRE_CONF": "/n", "NACRE_KEYRING": "/own",
        ]
        let byFile = try calling(.rbd, environment).0
        #expect(byFile.cluster.monitors == nil && byFile.cluster.file == "/n" && byFile.identity.keyring == "/own")
        environment["NACRE_MON"] = "near:1"
        let byAddress = try calling(.rbd, environment).0
        #expect(byAddress.cluster.monitors == "near:1" && byAddress.cluster.file == nil)
    }

    @Test func errorFormatDependsOnProgramName() {
        #expect(ProgramName(path: "/usr/local/bin/rbd") == .rbd && ProgramName(path: "osd") == .nacre)
        let missing = CommandError(errno: 2, "image 'rbd/a' does not exist")
        #expect(ProgramName.nacre.line(missing) == "nacre: image 'rbd/a' does not exist\n")
        #expect(ProgramName.rbd.line(missing) == "rbd: image 'rbd/a' does not exist: (2) No such file or directory\n")
        #expect(ProgramName.rbd.status(of: missing) == 2)
        let wrong = CommandError(errno: 22, "'b' is one\nword too many", isUsage: true)
        #expect(ProgramName.rbd.line(wrong) == "rbd: 'b' is one: word too many\n")
        #expect(ProgramName.allCases.map { $0.status(of: wrong) } == [22, 22, 1, 1])
    }

    @Test func cephProgramsSeparateMessagesFromResults() {
        let written = Mutex<[String]>([])
        @Sendable func result(_ text: String) { written.withLock { $0.append("result: " + text) } }
        @Sendable func message(_ text: String) { written.withLock { $0.append("message: " + text) } }
        Output(format: .json, isPretty: false, write: result, onMessage: message).printMessage("done")
        Output(format: .plain, isPretty: false, write: result).printMessage("done")
        Output(format: .json, isPretty: false, write: result).printMessage("done")
        #expect(written.withLock { $0 } == ["message: done\n", "result: done\n"])
    }
}
