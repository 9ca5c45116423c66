import Authentication
import ClusterMap
import Glibc
import Monitor
import Protocol
import Testing
import Wire

/// The audit log, and the jobs of the dashboard.
@Suite struct AuditTests {
    private let world: World

    init() throws {
        world = try World()
        _ = try world.run(
            "auth add", ["entity": "client.anna", "caps mon": "allow r", "caps osd": "allow rw pool=rbd"])
        _ = try world.run("auth add", ["entity": "client.ben", "caps mon": "allow r"])
    }

    private var lines: [LogLine] { world.core.records.log(.audit) }

    private func open(as entity: String, named name: String = "admin") -> SessionID {
        let session = SessionID(1 << 30 + UInt64(world.sent.count))
        let key = AuthenticatedPeer(entity: entity, capabilities: Capabilities([:]))
        world.core.sessionOpened(
            session,
            peer: MonitorPeer(
                role: .client, name: name, incarnation: session.rawValue, authenticatedPeer: key, host: "10.0.0.7"))
        return session
    }

    private func step(_ command: String = "rbd rm", failure: String? = nil) -> Bytes {
        let image = [Plan.Item("image", id: "12", name: "vm")]
        return AuditedStep(Plan(command, targets: image, losses: image), pool: "rbd", failure: failure).json()
    }

    @Test func stepHasTheKeyAndTheHostOfItsSender() throws {
        #expect(try world.command(open(as: "client.anna"), 1, AuditedStep.command, input: step()).errno == 0)
        let start = "from='admin' host='10.0.0.7' entity='client.anna' cmd='audit step': "
        #expect(lines.last?.text.hasPrefix(start + "rbd rm: image 'vm' (id 12); loses the same; plan ") == true)
        #expect(lines.last?.pool != nil && world.notes.last == lines.last?.text)
        try world.command(open(as: "client.anna"), 1, AuditedStep.command, input: step(failure: "lost: run it again"))
        #expect(lines.last?.text.hasPrefix(start + "failed: lost: rbd rm") == true && lines.last?.level == .warning)
        #expect(try world.command(open(as: "client.nobody"), 1, AuditedStep.command, input: step()).errno == EACCES)
    }

    @Test func stepCannotForgeALine() throws {
        let text = "x\n' cmd='config set a': " + String(repeating: "y", count: 5000)
        let session = open(as: "client.ben", named: "a' entity='client.admin")
        #expect(try world.command(session, 1, AuditedStep.command, input: step(text)).errno == 0)
        let line = try #require(lines.last)
        #expect(line.text.hasPrefix("from='a? entity=?client.admin' host='10.0.0.7' entity='client.ben' cmd='audit"))
        #expect(!line.text.contains("\n") && line.text.count < 1200 && line.pool == nil)
        #expect(String(try world.run("config log").output) == "[]")
        #expect(try world.command(session, 2, AuditedStep.command, input: Bytes("{")).errno == EINVAL)
        let huge = step(String(repeating: "y", count: MonitorBounds.auditInput))
        #expect(try world.command(session, 3, AuditedStep.command, input: huge).errno == EMSGSIZE)
    }

    @Test func stepIsLoggedAfterItsSenderHasLeft() throws {
        let session = open(as: "client.anna")
        world.commitsAtOnce = false
        world.ask(world.open(.client), 1, "osd set", ["key": "noout"])
        world.ask(session, 1, AuditedStep.command, input: step())
        world.core.sessionClosed(session)
        for _ in 0..<2 { try world.commit() }
        #expect(lines.last?.text.contains("entity='client.anna'") == true)
    }

    /// Writes lines whose text names their share.
    private func write(_ count: Int, _ key: String, _ sender: String, destructive: Bool, to draft: inout MapDraft) {
        let line = LogLine(seconds: 0, monitor: "a", level: .info, text: "\(key) \(sender) \(destructive)")
        for _ in 0..<count { draft.audit(line, by: AuditShare(key: key, sender: sender, isDestructive: destructive)) }
    }

    private func counts(_ draft: MapDraft) -> [String: Int] {
        let lines = draft.records.log(.audit)
        #expect(lines.count == 500 && zip(lines, lines.dropFirst()).allSatisfy { $0.number < $1.number })
        return Dictionary(lines.map { ($0.text, 1) }, uniquingKeysWith: +)
    }

    @Test func floodPushesOutOnlyItsOwnHarmlessLines() throws {
        var draft = MapDraft(after: world.map)
        write(5, "ben", "a", destructive: false, to: &draft)
        write(3, "anna", "b", destructive: false, to: &draft)
        write(300, "anna", "a", destructive: true, to: &draft)
        write(600, "anna", "a", destructive: false, to: &draft)
        #expect(counts(draft) == ["ben a false": 5, "anna b false": 3, "anna a true": 300, "anna a false": 192])
        #expect(draft.records.log(.audit).last?.number == 907)
        // Many hosts give a key no larger share.
        for host in 0..<400 { write(1, "carl", "\(host)", destructive: true, to: &draft) }
        let after = counts(draft)
        #expect(after["ben a false"] == 5 && after["anna b false"] == 3)
        #expect((247...248).contains(after.filter { $0.key.hasPrefix("carl") }.values.reduce(0, +)))
    }

    @Test func linesOfLevelElevenAreKeptInOrder() throws {
        var map = world.map
        map.flags.level = FormatLevel(rawValue: 11)
        var old = MapDraft(after: map)
        write(620, "old", "a", destructive: true, to: &old)
        #expect(old.records.count == 501)
        var draft = MapDraft(after: world.map, records: old.records)
        write(10, "new", "a", destructive: true, to: &draft)
        #expect(counts(draft) == ["old a true": 490, "new a true": 10])
        #expect(draft.records.log(.audit).map(\.number) == Array(130..<630))
        let eleven = try World { $0.flags.level = FormatLevel(rawValue: 11) }
        for command in [AuditedStep.command, "dashboard job"] { #expect(try eleven.run(command).errno == EOPNOTSUPP) }
    }

    @Test(arguments: [
        ("interrupted by a restart: the change may be incomplete, so repeat it", "the change may be incomplete"),
        ("image 'a' is being rolled back: wait, or run 'rbd snap rollback a@s'", "image 'a' is being rolled back"),
        ("it is full; `nacre df` shows why: see there", "it is full"), ("cannot read a: I/O error", "a: I/O error"),
    ]) func adviceIsRemovedFromOldErrors(error: String, end: String) {
        #expect(AuditText.cause(of: error).hasSuffix(end))
    }

    // MARK: Jobs

    private func report(_ id: String, _ outcome: String, ended: Int? = nil, errno: Int32 = 0) throws {
        var entry = AuditEntry(user: "anna", entity: "client.anna", address: "::1", command: "c", outcome: "started")
        var job = JobRecord(id: id, operation: "o", monitor: "b", start: entry, started: 0)
        (job.ended, job.errno, job.output, entry.outcome) = (ended, errno, outcome, outcome)
        #expect(try world.run("dashboard job", input: JobUpdate(job, entry: entry).json()).errno == 0)
    }

    @Test func lateReportsOfAJobAddNoLines() throws {
        try report("1", "started")
        try report("1", "started")
        try report("1", "lost", ended: 1, errno: EINTR)
        try report("1", "restarted", ended: 2, errno: EINTR)
        try report("1", "started")
        #expect(world.core.records.job("1")?.output == "lost")
        // Its host was only cut off.
        try report("1", "finished", ended: 3)
        try report("1", "lost", ended: 4, errno: EINTR)
        #expect(
            lines.filter { $0.user != nil }.map { $0.text.split(separator: " ").last } == [
                "started", "lost", "finished",
            ])
    }

    @Test func runningJobIsNeverForgotten() throws {
        try report("0", "started")
        for number in 1...JobRecord.limit { try report("\(number)", "finished", ended: number) }
        #expect(Set(world.core.records.jobs.map(\.id)) == Set(([0] + (2...JobRecord.limit)).map { "\($0)" }))
    }
}
