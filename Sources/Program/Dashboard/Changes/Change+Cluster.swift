import ClusterMap
import CommandSupport
import Glibc
import MonitorCommands
import Reports

extension Change {
    private static let copies = Parameter(
        "copies", "Copies", .integer(2...Int(MapLimits.poolSize)), help: "Default: 3, or 4 in stretch mode.")

    static let pools = [
        Change(
            "pool/create", "Create a pool", "A replicated pool for images.",
            command: "osd pool create {pool} --application=rbd --size={copies}",
            [.pool, copies.optional],
            needs: .command("osd pool create")),
        Change(
            "pool/quota", "Set a pool's quota", "At the limit, writes that need space fail.",
            command: "osd pool set-quota {pool} {limit} {value}",
            [
                .pool, Parameter("limit", "Limit", .choice(["max_bytes", "max_objects"])),
                Parameter("value", "Value", .text(.amount), help: "Bytes take a unit. 0 removes the limit."),
            ], needs: .command("osd pool set-quota")),
    ]

    static let hosts = [
        Change(
            "osd/out", "Mark an OSD out", "Its data moves to other OSDs.", command: "osd out {id}", [.osd],
            needs: .command("osd out")),
        Change(
            "osd/in", "Mark an OSD in", "It stores data again.", command: "osd in {id}", [.osd],
            needs: .command("osd in")),
        Change(
            "maintenance/start", "Start maintenance", "The host's OSDs stay in while they are down, so no data moves.",
            command: "osd set-group noout {host}", [.host], needs: .command("osd set-group"), loss: lossOfStopping),
        Change(
            "maintenance/end", "End maintenance", "The host's OSDs are marked out again if they are down for long.",
            command: "osd unset-group noout {host}", [.host], needs: .command("osd unset-group")),
        Change(
            "host/drain", "Drain a host", "All its data moves to other hosts, also if the job is interrupted.",
            command: "host drain {host}", [.host], needs: .command("host drain"), confirming: .host,
            loss: lossOfDraining),
        Change(
            "host/undrain", "Undo a drain", "The host stores data again.", command: "host drain {host} --undo", [.host],
            needs: .command("host drain")),
    ]

    private static let check = Parameter("code", "Check", .text(.healthCheck))

    static let health = [
        Change(
            "health/mute", "Mute a health check", "It is shown again if the problem gets worse.",
            command: "health mute {code} {duration}",
            [check, Parameter("duration", "For", .text(.duration), help: "Default: no end.").optional],
            needs: .command("health mute")),
        Change(
            "health/unmute", "Unmute a health check", "It counts for the cluster's health again.",
            command: "health unmute {code}", [check], needs: .command("health unmute")),
    ]

    private static func lossOfDraining(_ call: Call) async throws -> [String] {
        let host = try await host(of: call)
        return [
            "The cluster loses \(TextFormat.bytes(host.bytes)) of its capacity.",
            "Up to \(TextFormat.bytes(host.bytesUsed)) move to other hosts. No data is lost.",
        ]
    }

    private static func lossOfStopping(_ call: Call) async throws -> [String] {
        let ids = try await host(of: call).osds.map { "\($0)" }.joined(separator: " ")
        guard !ids.isEmpty else { return [] }
        let reply = try await call.viewer().send(["osd", "ok-to-stop"], ["ids": ids], .empty)
        return reply.errno == 0 ? [] : ["Do not stop this host yet: \(reply.message)."]
    }

    private static func host(of call: Call) async throws -> HostReport {
        let name = call.arguments.required("host")
        let hosts: [HostReport] = try await call.viewer().monitors.report("host ls")
        guard let host = hosts.first(where: { $0.host == name }) else {
            throw CommandError(errno: ENOENT, "there is no host '\(Text.short(name))'")
        }
        return host
    }
}
