import ClusterMap
import CommandSupport
import Glibc
import MonitorCommands
import Reports
import Wire

extension Change {
    private static let copies = Parameter(
        "copies", "Copies", .integer(2...Int(MapLimits.poolSize)), help: "Default: 3, or 4 in stretch mode.")

    static let pools = [
        Change(
            "pool/create", "Create a pool", "A replicated pool for images.",
            command: "osd pool create {pool} --application=rbd --size={copies}",
            [.pool, copies.optional],
            needs: .command("osd pool create"), check: requireNewPool),
        Change(
            "pool/quota", "Set a pool's quota", "At the limit, writes that need space fail.",
            command: "osd pool set-quota {pool} {limit} {value}",
            [
                .pool, Parameter("limit", "Limit", .choice(["max_bytes", "max_objects"])),
                Parameter("value", "Value", .text(.amount), help: "Bytes take a unit. 0 removes the limit."),
            ], needs: .command("osd pool set-quota"), loss: lossOfQuota),
    ]

    static let hosts = [
        Change(
            "osd/out", "Mark an OSD out", "Its data moves to other OSDs.", command: "osd out {id}", [.osd],
            needs: .command("osd out"),
            loss: { try await shortage(without: [Int32($0.arguments.integer("id") ?? 0)], $0) ?? [] }),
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

    /// As in Ceph, the command succeeds for an existing pool, whatever its number of copies.
    private static func requireNewPool(_ call: Call) async throws {
        let name = Name(call.arguments.required("pool"))
        guard try await call.viewer().cluster.pools().contains(where: { $0.name == name }) else { return }
        throw CommandError(errno: EEXIST, "pool '\(name)' exists already: choose another name")
    }

    private static func lossOfQuota(_ call: Call) async throws -> [String] {
        let (name, value) = (Name(call.arguments.required("pool")), call.arguments.required("value"))
        let space: SpaceReport = try await call.viewer().monitors.report("df")
        guard let usage = space.pools.first(where: { $0.name == name })?.stats,
            let number = Double(value.prefix(while: \.isNumber)), number > 0,
            let factor = ByteCount.factor(of: value.drop(while: \.isNumber))
        else { return [] }
        let (used, text) =
            call.arguments["limit"] == "max_bytes"
            ? (usage.stored, TextFormat.bytes(usage.stored)) : (usage.objects, "\(usage.objects) objects")
        guard Double(used) >= number * Double(factor) else { return [] }
        return ["The pool stores \(text) already. With this limit, writes that need space fail at once."]
    }

    /// A warning if no PG of some pool would have a place for each copy.
    private static func shortage(without osds: [Int32], _ call: Call) async throws -> [String]? {
        var map = try await call.viewer().cluster.map()
        for osd in osds.map({ OSDID($0) }) {
            guard map.osds[osd] != nil else { throw CommandError(errno: ENOENT, "there is no \(osd)") }
            map.osds[osd]?.reweight = 0
        }
        let isEnough = map.poolsInOrder.allSatisfy { pool in
            map.placements(of: pool).contains { $0.up.count { $0 != .none } >= pool.size }
        }
        return isEnough
            ? nil : ["Its data cannot move: too few hosts or OSDs would remain for all copies. Add others first."]
    }

    private static func lossOfDraining(_ call: Call) async throws -> [String] {
        let host = try await host(of: call)
        return try await shortage(without: host.osds, call) ?? [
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
