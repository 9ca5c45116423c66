import CommandSupport
import Commands
import MonitorCommands
import Reports
import Synchronization
import Testing
import Wire

/// The global options of `ceph` and `rados`, and their output formats.
@Suite struct ScriptWordsTests {
    @Test(arguments: [
        ("--verbose health", ["health"]),
        ("osd tree --concise --block --period 3 -f json", ["osd", "tree", "-f", "json"]),
        (
            "--admin-daemon /run/ceph/ceph-osd.3.asok perf dump",
            ["daemon", "/run/ceph/ceph-osd.3.asok", "perf", "dump"]
        ),
    ])
    func globalOptionsAreNormalized(_ typed: String, _ words: [String]) {
        #expect(CephArguments.normal(typed.split(separator: " ").map(String.init)) == words)
    }

    @Test func missingCommandIsDetected() {
        #expect(CephArguments.hasNoCommand([]) && CephArguments.hasNoCommand(["-c", "lab.conf", "--format=json"]))
        #expect(!CephArguments.hasNoCommand(["-s"]) && !CephArguments.hasNoCommand(["-c", "lab.conf", "health"]))
    }

    @Test func linesAreSplitWithShellQuoting() throws {
        #expect(
            try CephArguments.split(#" osd pool  create 'a b' "c'd" "" "#) == [
                "osd", "pool", "create", "a b", "c'd", "",
            ])
        #expect(throws: CommandError.self) { try CephArguments.split("log 'open") }
    }

    @Test(arguments: [
        (["--osd-max-backfills 1"], ["osd-max-backfills=1"]),
        (["--osd_max_backfills=1", "--osd_max_scrubs", "2"], ["osd_max_backfills=1", "osd_max_scrubs=2"]),
    ])
    func injectedOptionsAreRead(_ words: [String], _ expected: [String]) throws {
        #expect(try Administration.options(words[...]).map { "\($0.name)=\($0.value)" } == expected)
        #expect(throws: CommandError.self) { try Administration.options(["osd_max_backfills", "1"]) }
        #expect(throws: CommandError.self) { try Administration.options(["--osd_max_backfills"]) }
    }

    @Test func daemonNameIsDerivedFromSocketPath() {
        #expect(Administration.daemon("/var/run/ceph/ceph-osd.3.asok") == "osd.3")
        #expect(Administration.daemon("mon.a") == "mon.a")
    }

    /// `rados` has one exit status for all errors.
    @Test func exitStatusDependsOnProgramName() {
        let error = CommandError(errno: 2, "no such pool")
        #expect(ProgramName.rados.status(of: error) == 1 && ProgramName.ceph.status(of: error) == 2)
        #expect(ProgramName.rados.line(CommandError(errno: 1, "bad")) == "rados: bad\n")
    }

    @Test(arguments: [
        (Output.Format.plain, "two\n"), (.json, "{\"bs\":[2],\"a\":1}\n"),
        (.xml, "<stats><a>1</a><bs><b>2</b></bs></stats>\n"), (.yaml, "a: 1\nbs:\n- 2\n"),
    ])
    func reportRendersInEachFormat(_ format: Output.Format, _ expected: String) {
        let shown = Mutex("")
        let output = Output(format: format, isPretty: false) { text in shown.withLock { $0 += text } }
        let answer = CephReport(["bs": [2], "a": 1] as JSONFields, text: "two")
        output.show(text: output.text(answer, as: XMLNames("stats")))
        #expect(shown.withLock { $0 } == expected)
    }
}
