import CommandSupport
import Commands
import Glibc
import MonitorCommands
import Protocol
import Reports
import Synchronization
import Testing
import Wire

/// A fake host with one service per daemon, in a cluster of three hosts. It runs no process and no monitor.
private final class FakeHost: HostServices, CommandTransport {
    struct State {
        var services: [HostService]
        /// The actions so far: one entry for each restart and each release of the maintenance lock.
        var done: [String] = []
        /// The epochs in which this host's OSDs have come up.
        var starts: [Int32: Int] = [0: 5, 1: 5]
        /// The reasons why the maintenance lock is not granted, one list per request.
        var waiting: [[String]] = []
        var leader = "pearl"
        /// How many more requests a leader of an old release answers. After that, another monitor leads.
        var oldAnswers = 0
        /// How many more attempts to release the lock fail because of an election.
        var elections = 0
        var refusal: String?
        var broken: String?
        /// The reply to `gateway ls`.
        var gateways = "[]"
    }
    let state: Mutex<State>
    let shown = Mutex<[String]>([])

    static let monitor = HostService("nacre-mon.service", .monitor, HostDaemons(monitors: ["pearl"]), isOld: true)
    static let osds = [0, 1].map { HostService("nacre-osd@\($0).service", .osd, HostDaemons(osds: [$0]), isOld: true) }
    static let gateway = HostService("nacre-nbd.service", .gateway, isOld: true)

    init(_ services: [HostService] = [gateway, osds[1], osds[0], monitor], _ prepare: (inout State) -> Void = { _ in })
    {
        var state = State(services: services)
        prepare(&state)
        self.state = Mutex(state)
    }

    func running() throws(CommandError) -> [HostService] { state.withLock { $0.services } }

    func restart(_ service: HostService) async throws(CommandError) {
        let isBroken = state.withLock { state in
            state.done.append(service.name)
            if state.broken == service.name {
                state.services.removeAll { $0 == service }
                return true
            }
            for index in state.services.indices where state.services[index] == service {
                state.services[index].isOld = false
            }
            for osd in service.daemons.osds { state.starts[osd, default: 0] += 10 }
            return false
        }
        if isBroken { throw CommandError(errno: EIO, "\(service.name) does not start") }
    }

    func send(
        _ words: [String], _ arguments: [String: String], _ input: Bytes
    ) async throws(CommandError) -> CommandReply {
        state.withLock { state in
            func answer(_ json: String) -> CommandReply {
                CommandReply(number: 1, errno: 0, message: "", output: Bytes(json))
            }
            func refuse(_ errno: Int32, _ message: String) -> CommandReply {
                CommandReply(number: 1, errno: errno, message: message)
            }
            switch words.joined(separator: " ") {
            case "turn take":
                guard state.oldAnswers == 0 else {
                    state.oldAnswers -= 1
                    return refuse(EINVAL, "the monitor knows no command 'turn take'")
                }
                let waiting = state.waiting.isEmpty ? [] : state.waiting.removeFirst()
                return answer(String(MaintenanceLockReport(isGranted: waiting.isEmpty, waiting: waiting).json()))
            case "turn end" where state.elections > 0:
                state.elections -= 1
                return refuse(EAGAIN, "no monitor leads")
            case "turn end":
                state.done.append("end")
                return answer("")
            case "quorum_status":
                let names = #"["pearl","opal","onyx"]"#
                let all = #"{"mons":[{"name":"pearl"},{"name":"opal"},{"name":"onyx"}]}"#
                return answer(#"{"quorum_names":\#(names),"quorum_leader_name":"\#(state.leader)","monmap":\#(all)}"#)
            case "osd dump":
                let osds = state.starts.merging([2: 5, 3: 5]) { $1 }.map { osd, epoch in
                    #"{"osd":\#(osd),"up":1,"up_from":\#(epoch)}"#
                }
                return answer(#"{"osds":[\#(osds.joined(separator: ","))]}"#)
            case "gateway ls": return answer(state.gateways)
            case "osd ok-to-stop": return state.refusal.map { refuse(EBUSY, $0) } ?? answer("")
            case "health": return answer(#"{"status":"HEALTH_WARN","checks":{"DAEMON_OLD_VERSION":{"count":1}}}"#)
            default: return refuse(EINVAL, "the monitor knows no command '\(words)'")
            }
        }
    }

    private var output: Output {
        Output(format: .plain, isPretty: false) { text in
            self.shown.withLock { $0 += text.split(separator: "\n").map(String.init) }
        }
    }

    private var maintenanceLock: OwnMaintenanceLock {
        OwnMaintenanceLock(
            host: "pearl", purpose: "upgrade", administration: Administration(monitor: self, output: output)
        ) {
            await Task.yield()
        }
    }

    func upgrade() async throws { try await HostUpgrade(self, maintenanceLock, output: output).run() }
    func show() async throws { try await HostUpgrade(self, maintenanceLock, output: output).show() }
    func run(_ command: String...) async throws -> Int32 {
        try await LockedCommand(self, maintenanceLock, output: output).run(command)
    }

    var done: [String] { state.withLock { $0.done } }
    var printed: [String] { shown.withLock { $0 } }
}

/// `nacre upgrade` and `nacre turn`.
@Suite struct UpgradeTests {
    private static let all = ["nacre-mon.service", "nacre-osd@0.service", "nacre-osd@1.service", "nacre-nbd.service"]

    @Test func gatewayRestartsLastAndUpgradeIsIdempotent() async throws {
        let host = FakeHost()
        try await host.show()
        #expect(
            host.printed == [
                "restart nacre-mon.service, which has mon.pearl", "restart nacre-osd@0.service, which has osd.0",
                "restart nacre-osd@1.service, which has osd.1", "restart nacre-nbd.service",
            ])
        #expect(host.done.isEmpty)
        try await host.upgrade()
        #expect(host.done == Self.all + ["end"])
        try await host.upgrade()
        #expect(host.done == Self.all + ["end"])
        #expect(host.printed.last == "all daemons of this host run \(Release.name)")
    }

    @Test func clientsThatLoseTheirConnectionAreNamedFirst() async throws {
        func gateway(_ name: String, _ fields: String) -> String {
            #"{"name":"\#(name)","state":"serves","entity":"","addrs":[],\#(fields)}"#
        }
        let closed = #""num_closed_at_restart":3,"closed_at_restart":["a (TLS) on rbd/one"]"#
        let old = #""num_clients":1,"exports":[{"image":"rbd/two","num_clients":1,"clients":["b"]}]"#
        let host = FakeHost {
            $0.services[0].hasGateway = true
            $0.gateways = "[\(gateway("pearl", closed)),\(gateway("pearl:1", old)),\(gateway("pearl2", closed))]"
        }
        try await host.upgrade()
        #expect(
            host.printed.starts(with: [
                "will lose its connection: a (TLS) on rbd/one", "will lose its connection: 2 more of gateway pearl",
                "will lose its connection if it uses TLS, NVMe or vhost-user: b on rbd/two",
                "restarts nacre-mon.service",
            ]))
    }

    @Test func lockReleaseWaitsForElection() async throws {
        let host = FakeHost { $0.elections = 2 }
        try await host.upgrade()
        #expect(host.done == Self.all + ["end"])
        #expect(host.printed.contains("waits: no monitor leads"))
    }

    @Test func failedRestartLeavesOtherDaemonsUntouched() async throws {
        let host = FakeHost { $0.broken = "nacre-osd@0.service" }
        let error = await #expect(throws: CommandError.self) { try await host.upgrade() }
        #expect(
            error?.description == "nacre-osd@0.service does not start. All other daemons of this host are as they were")
        #expect(
            host.done == ["nacre-mon.service", "nacre-osd@0.service"], "it keeps the turn: another host must not begin")
        #expect(try host.running().filter(\.isOld).map(\.name) == ["nacre-nbd.service", "nacre-osd@1.service"])
    }

    @Test func eachWaitReasonIsPrintedOnce() async throws {
        let host = FakeHost { $0.waiting = [["osd.7 is down"], ["osd.7 is down"], ["host opal has the turn"]] }
        try await host.upgrade()
        #expect(
            host.printed.prefix(3) == [
                "waits: osd.7 is down", "waits: host opal has the turn", "restarts nacre-mon.service",
            ])
        #expect(host.done == Self.all + ["end"])
    }

    @Test func osdIsNotStoppedIfPGsWouldBlock() async throws {
        let host = FakeHost { $0.refusal = "pg 1.3 is active and would have 1 OSDs, it needs 2" }
        let error = await #expect(throws: CommandError.self) { try await host.upgrade() }
        #expect(
            error?.errno == EBUSY && error?.description.hasPrefix("nacre-osd@0.service is not stopped: pg 1.3") == true)
        #expect(host.done == ["nacre-mon.service"])
    }

    /// Monitors of release 0.1 have no maintenance lock, so the leader's host is upgraded first.
    @Test func upgradeWithoutLockSupportStartsWithLeader() async throws {
        let leading = FakeHost { $0.oldAnswers = 1 }
        try await leading.upgrade()
        #expect(leading.done == Self.all + ["end"])
        let other = FakeHost {
            $0.oldAnswers = 3
            $0.leader = "opal"
        }
        try await other.upgrade()
        #expect(
            other.printed.first
                == "waits: mon.opal is the leader and runs an older release without turns: upgrade its host first")
        #expect(other.done == Self.all + ["end"])
    }

    @Test func commandRunsUnderMaintenanceLock() async throws {
        let host = FakeHost()
        #expect(try await host.run("sh", "-c", "exit 3") == 3)
        #expect(host.done == ["end"])
        let error = await #expect(throws: CommandError.self) { _ = try await host.run("/no/such/program") }
        #expect(error?.errno == ENOENT)
    }

    @Test func daemonsAreRecognizedByCommandLine() {
        func call(_ line: String) -> DaemonCommandLine? {
            DaemonCommandLine(line.split(separator: " ").map(String.init))
        }
        for service in ["backup", "mirror"] {
            #expect(call("nacre \(service) serve --id x")?.command == "nacre \(service) serve")
            #expect(call("nacre up --data d --only \(service)")?.kind == .gateway)
        }
        #expect(call("nacre backup create vms --to nas") == nil)
        #expect(call("/usr/bin/nacre up --data /var/lib/nacre --nbd-listen none")?.kind == .host)
        #expect(call("nacre osd run --mon a --data=osd.1")?.directory == "osd.1")
        #expect(call("nacre up")?.directory == "/var/lib/nacre" && call("nacre up")?.servesDisks == true)
        #expect(call("nacre mon --data DIR")?.name == "a")
        #expect(call("nacre mon --name onyx --data DIR")?.name == "onyx")
        #expect(call("nacre nbd")?.kind == .gateway)
        #expect(call("nacre s3 serve --listen 127.0.0.1:7480")?.kind == .gateway)
        for line in [
            "nacre up --prepare --data DIR", "nacre osd store stat DIR", "nacre mon dump", "nacre s3 user ls",
            "nacre upgrade", "nacre", "vi nacre up --data DIR", "nacre osd out 1 --data x", "/bin/bash up --data DIR",
        ] {
            #expect(call(line) == nil, "\(line)")
        }
    }
}
