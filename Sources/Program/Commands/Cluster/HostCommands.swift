import ArgumentParser
import Authentication
import CommandSupport
import Glibc
import MonitorCommands
import RADOS
import Reports
import Tasks
import Wire

/// `nacre host …`.
struct HostCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "host", abstract: "Show, drain and remove hosts.",
        discussion: "`nacre auth invite` shows the command with which another host joins.",
        subcommands: ClusterCommands.subcommands("host") + [Drain.self, Remove.self])

    struct Drain: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "drain", abstract: "Move all data off a host, and wait until it has none.",
            discussion: """
                If the command is interrupted, the data continues to move. Repeat the command to wait for it.
                """)
        @Argument(help: "Its name, as `host ls` shows it.") var host: String
        @Flag(help: "Undo the drain, so that it stores data again.") var undo = false
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            try await clientOptions.withAdministration { monitor in
                let arguments = undo ? ["host": host, "undo": "true"] : ["host": host]
                guard
                    let admitted = try await planOptions.admitting(
                        "host drain", arguments, to: monitor, output: monitor.output)
                else { return }
                clientOptions.output.printMessage(try await admitted.sendChange("host drain", arguments))
                guard !undo else { return }
                var last = -1
                while true {
                    guard let now = try await Self.fetchHosts(monitor).first(where: { $0.host == host }) else {
                        throw CommandError(errno: ENOENT, "host \(host) was removed meanwhile")
                    }
                    guard now.state == .draining || now.state == .drained || now.osds.isEmpty else {
                        throw CommandError(errno: ECANCELED, "the drain of host \(host) was undone")
                    }
                    if now.pgs == 0, try await monitor.reasonToKeep(now.osds) == nil { break }
                    if now.pgs != last {
                        clientOptions.output.printMessage(
                            now.pgs == 0
                                ? "the others complete their copies"
                                : "\(now.pgs) placement groups still need host \(host)")
                    }
                    last = now.pgs
                    try await Poller(every: .seconds(1)).wait()
                }
                clientOptions.output.printMessage(
                    "host \(host) has no data. `nacre host rm \(host)` removes it, `nacre host drain \(host) --undo` gives it data again"
                )
            }
        }

        private static func fetchHosts(_ monitor: Administration) async throws(CommandError) -> [HostReport] {
            try await monitor.report("host ls")
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rm", abstract: "Remove a host that was drained, and make its keys invalid.",
            discussion: """
                Removes its OSDs, its monitor and its keys. client.admin and the running daemons of all other hosts \
                get new keys. If the command is interrupted, repeat it.
                """, aliases: ["remove"])
        @Argument(help: "Its name, as `host ls` shows it.") var host: String
        @Flag(help: "Give up the data that only its OSDs have.") var yesIReallyMeanIt = false
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            func key() -> KeySource { clientOptions.identity.key(of: clientOptions.cluster.cluster) }
            var steps = try HostRemovalSteps(
                host: host, isForced: yesIReallyMeanIt, key: key(), output: clientOptions.output)
            var isUnfinished = true
            while isUnfinished {
                do {
                    try await clientOptions.withAdministration {
                        isUnfinished = try await steps.performNextStep($0, key: key(), planOptions)
                    }
                } catch let error as CommandError {
                    guard steps.isTransient(error) else { throw error }
                }
                if isUnfinished { try await Poller(every: .seconds(1)).wait() }
            }
        }
    }
}

/// `nacre host rm`, step by step. The administrator's key may change between two steps, so each step has its own connection.
struct HostRemovalSteps: Sendable {
    private let host: String
    private let isForced: Bool
    private let output: Output
    private let end: ContinuousClock.Instant
    private var printed: Set<String> = []
    private var hasStarted = false

    /// How long to wait for the other hosts.
    private static let timeout: Duration = .seconds(120)

    /// Prepares the removal of a host. `isForced` gives up data that only this host has. `key` authenticates the
    /// connection.
    init(host: String, isForced: Bool, key: KeySource, output: Output) throws(CommandError) {
        (self.host, self.isForced, self.output) = (host, isForced, output)
        end = .now + Self.timeout
        guard let entry = key.entry, entry.name == .administrator else { return }
        guard let file = key.file, KeyFiles.canReplace(file) else {
            throw CommandError(
                errno: EINVAL,
                "client.admin gets a new key, which has to be kept: name a keyring that can be written, with -k FILE")
        }
    }

    /// Performs the next step, and returns false if none is left. `key` is the key with which the connection has
    /// authenticated.
    mutating func performNextStep(_ monitors: Administration, key: KeySource, _ planOptions: PlanOptions)
        async throws(CommandError) -> Bool
    {
        var arguments = ["host": host]
        if isForced { arguments["yes-i-really-mean-it"] = "true" }
        // The plan of the first step includes the later ones.
        guard
            let asked = hasStarted
                ? monitors : try await planOptions.admitting("host rm", arguments, to: monitors, output: output)
        else { return false }
        let report: HostRemovalReport = try await asked.report("host rm", arguments)
        hasStarted = true
        if let administrator = report.administrator?.entry {
            if let file = key.file, key.entry?.name == administrator.name {
                try Membership.keep(administrator, inFile: file)
            }
            output.printMessage(
                "client.admin has a new key. Hosts of `nacre up` fetch it automatically; copy it to any other machine that uses it"
                    + (key.file.map { ", from \($0)" } ?? ""))
        }
        for line in report.waiting where printed.insert(line).inserted { output.printMessage("waits for \(line)") }
        guard report.waiting.isEmpty else {
            guard .now < end else { throw unfinishedError(report.waiting.joined(separator: ", ")) }
            return true
        }
        output.printMessage("host \(host) is removed")
        if let clients = report.clients, !clients.isEmpty {
            output.printMessage("It could read the keys of these clients. Change them:")
            for client in clients { output.printMessage("    nacre auth rotate \(client) -o FILE") }
        }
        if let renewals = report.renewals {
            output.printMessage("It could read the secrets of the dashboard or the webhook. Replace them:")
            for command in renewals { output.printMessage("    \(command)") }
        }
        output.show(report) { _ in "" }
        return false
    }

    /// Whether to try again after this error: the monitors may be electing a new leader, because one of them has gone.
    func isTransient(_ error: CommandError) -> Bool {
        hasStarted && [ETIMEDOUT, EACCES, EAGAIN].contains(error.errno) && .now < end
    }

    private func unfinishedError(_ what: String) -> CommandError {
        CommandError(
            errno: EAGAIN,
            "host \(host) is locked out, and its removal still waits for: \(what). `nacre host rm \(host)` finishes it")
    }
}

extension ClusterConnection {
    /// Returns the current versions of the keys in `kept` that have been rotated. An empty result also confirms to the
    /// monitors that the host's keys are current.
    package static func fetchRotatedKeys(
        of host: String, _ kept: [Keyring.Entry], through cluster: Cluster
    ) async throws(CommandError) -> [Keyring.Entry] {
        let asked = ClusterConnection(cluster: cluster)
        let reply = try await asked.send(["host", "keys"], ["host": host], Bytes(Keyring(kept).text))
        guard reply.errno == 0 else { throw CommandError(errno: reply.errno, reply.message) }
        do throws(WireError) { return try [EntityReport](json: reply.output).compactMap(\.entry) } catch {
            throw CommandError(errno: EPROTO, "the monitor sent keys that cannot be read: \(error)")
        }
    }
}

extension Administration {
    /// Why these OSDs are still needed; nil if all their data is complete elsewhere.
    package func reasonToKeep(_ osds: [Int32]) async throws(CommandError) -> String? {
        guard !osds.isEmpty else { return nil }
        do throws(CommandError) {
            _ = try await sendChange("osd safe-to-destroy", ["ids": osds.map(String.init).joined(separator: " ")])
            return nil
        } catch {
            guard [EBUSY, EAGAIN].contains(error.errno) else { throw error }
            return error.description
        }
    }
}
