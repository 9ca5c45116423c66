import FileFormat
import FileStore
import FileWire
import Glibc
import Reports
import Wire

/// The administrators' commands that the monitors have passed on.
struct CommandState {
    /// Those that wait for the end of a takeover.
    var early: [MetadataBeacon.Command] = []
    var running: Set<UInt64> = []
    /// The results that the monitors have not confirmed.
    var results: [MetadataBeacon.CommandResult] = []
    /// The ids of the last commands. A reply to an older beacon may bring one again.
    var recent: [UInt64] = []
    var check: Check?
}

extension MetadataCore {
    package func execute(_ command: MetadataBeacon.Command) {
        guard !commands.running.contains(command.id), !commands.recent.contains(command.id) else { return }
        commands.running.insert(command.id)
        commands.recent = commands.recent.suffix(255) + [command.id]
        // These two help to end a takeover.
        let isUrgent = state == .reconnect && command.words.hasPrefix("fs client ")
        if state == .active || isUrgent { dispatch(command) } else { commands.early.append(command) }
    }

    func resumeCommands() {
        for command in commands.early { dispatch(command) }
        commands.early = []
    }

    private func dispatch(_ command: MetadataBeacon.Command) {
        switch command.words {
        case "fs check": check(command.id, repairs: command.arguments["repair"] != nil)
        case "fs client ls": finish(command.id, clientList)
        case "fs client evict":
            let text = command.arguments["id"] ?? ""
            guard let session = UInt64(text.trimmingPrefix("client.").trimmingPrefix("id=")).flatMap({ sessions[$0] })
            else {
                return finish(
                    command.id, nil, FileError(ENOENT, "there is no client '\(Text.short(text))': see `fs client ls`"))
            }
            evict(session, "an administrator has asked for that") { [self] in finish(command.id, nil) }
        default:
            var report: CephReport?
            perform { [self] operation in
                report = try SubvolumeCommand(core: self, arguments: command.arguments, operation: operation).execute(
                    command.words)
            } then: { [self] error in
                let isForced =
                    error?.errno == ENOENT && command.words.hasSuffix(" rm") && command.arguments["force"] != nil
                finish(command.id, report, isForced ? nil : error)
            }
        }
    }

    func finish(_ id: UInt64, _ report: CephReport?, _ error: FileError? = nil) {
        let message = error.map { $0.description.isEmpty ? String(cString: strerror($0.errno)) : $0.description } ?? ""
        store.whenDurable { [self] in
            commands.running.remove(id)
            commands.results.append(
                .init(
                    id: id, errno: error?.errno ?? 0, message: message,
                    report: report ?? CephReport(JSONText(json: ""), text: "")))
            environment.requestBeacon()
        }
    }

    private var clientList: CephReport {
        let all = sessionsInOrder
        func state(_ session: Session) -> String {
            session.afterEviction != nil
                ? "killing"
                : absent.contains(session.id)
                    ? "reconnecting" : silence(of: session) >= sessionTimeout ? "stale" : "open"
        }
        let fields = all.map { session -> JSONFields in
            [
                "id": session.id, "entity": session.record.entity, "state": state(session),
                "num_caps": session.inodes.count,
                "inst": "client.\(session.id) \(session.record.address)", "requests_in_flight": session.requests.count,
                "client_metadata": JSONFields(
                    session.record.metadata.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }),
            ]
        }
        let rows = all.map { session in
            let metadata = session.record.metadata
            return [
                "\(session.id)", session.record.entity, metadata["hostname"] ?? "", metadata["root"] ?? "",
                state(session), "\(session.inodes.count)",
            ].map(Text.clean)
        }
        let titles: [(String, Alignment)] = [
            ("ID", .left), ("KEY", .left), ("HOST", .left), ("ROOT", .left), ("STATE", .left), ("CAPS", .right),
        ]
        return CephReport(fields, text: Layout.table(titles, rows).split(separator: "\n").joined(separator: "\n"))
    }

    // MARK: The beacon

    /// The next beacon. Call `confirm` when the monitors have answered it.
    package func beacon(of server: FileSystemRecord.Server) -> MetadataBeacon {
        var beacon = MetadataBeacon(server: server)
        (beacon.state, beacon.knownEpoch) = (state, fileSystem?.epoch ?? 0)
        (beacon.running, beacon.results) = (commands.running.sorted(), commands.results)
        guard let name = fileSystem?.name, openTree != nil else { return beacon }
        beacon.statistics = statistics
        beacon.problems = damage.map { .init(.damage, "\(name): \($0)") }
        beacon.problems += waits(longerThan: sessionTimeout).map { .init(.lateRelease, "\(name): \($0)") }
        for session in sessionsInOrder where !mayGetCapability(session) {
            beacon.problems.append(
                .init(.recall, "\(name): \(session.name) keeps \(session.inodes.count) inodes, and can open no more"))
        }
        if store.stallMilliseconds >= 30_000 {
            beacon.problems.append(
                .init(.slowMetadata, "\(name): the log has waited for \(store.stallMilliseconds / 1000) s"))
        }
        return beacon
    }

    /// The monitors have got the results in this beacon.
    package func confirm(_ beacon: MetadataBeacon) {
        let ids = Set(beacon.results.map(\.id))
        commands.results.removeAll { ids.contains($0.id) }
    }

    private var statistics: MetadataBeacon.Statistics {
        var figures = MetadataBeacon.Statistics()
        (figures.clients, figures.capabilities, figures.cacheBytes) = (
            sessions.count, capabilities.count, store.cachedBytes
        )
        (figures.requests, figures.waitingRequests) = (
            answeredRequests, sessions.values.reduce(0) { $0 + $1.requests.count }
        )
        for subvolume in tree.subvolumes.values where subvolume.state != .removing {
            guard let usage = try? tree.usage(of: subvolume.id) else { continue }
            (figures.files, figures.bytes) = (figures.files &+ usage.files, figures.bytes &+ usage.bytes)
        }
        figures.waits =
            waits(longerThan: 1000)
            + absent.sorted().prefix(20).compactMap { sessions[$0].map { "all wait for \($0.name) to reconnect" } }
        return figures
    }

    /// The oldest revocations, with the paths and the clients that wait.
    private func waits(longerThan milliseconds: UInt64) -> [String] {
        let late = capabilities.revoking.filter { now - $0.revokedSince >= milliseconds }
        return late.sorted { ($0.revokedSince, $0.inode) < ($1.revokedSince, $1.inode) }.prefix(20).map { capability in
            let wanting = capabilities[capability.inode].filter {
                !$0.meant.isSuperset(of: $0.wanted.intersection([.read, .write]))
            }
            let others = ((waiting[capability.inode] ?? []).compactMap(\.session) + wanting.map(\.session)).filter {
                $0 !== capability.session
            }
            let names = Set(others.map(\.name)).sorted().prefix(5).joined(separator: ", ")
            let path = String(((try? describe(capability.inode)) ?? "inode \(capability.inode)").suffix(400))
            return "\(capability.session.name) has not released \(path) for \((now - capability.revokedSince) / 1000) s"
                + (names.isEmpty ? "" : "; waiting: \(names)")
        }
    }
}
