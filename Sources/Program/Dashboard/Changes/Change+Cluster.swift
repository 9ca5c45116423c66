import ClusterMap
import CommandSupport
import Glibc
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
            needs: .command("osd pool create"), isPlanned: true, check: requireNewPool),
        Change(
            "pool/quota", "Set a pool's quota", "At the limit, writes that need space fail.",
            command: "osd pool set-quota {pool} {limit} {value}",
            [
                .pool, Parameter("limit", "Limit", .choice(["max_bytes", "max_objects"])),
                Parameter("value", "Value", .text(.amount), help: "Bytes take a unit. 0 removes the limit."),
            ], needs: .command("osd pool set-quota"), isPlanned: true),
        Change(
            "pool/copies", "Change a pool's copies", "The cluster adds or removes copies in the background.",
            command: "osd pool set {pool} size {copies}",
            [.pool, Parameter("copies", "Copies", .integer(2...Int(MapLimits.poolSize)))],
            needs: .command("osd pool set"), isPlanned: true),
        Change(
            "pool/rename", "Rename a pool", "Keys and clients that name the pool must be changed too.",
            command: "osd pool rename {pool} {name}", [.pool, Parameter("name", "New name", .text(.pool))],
            needs: .command("osd pool rename"), isPlanned: true),
        Change(
            "pool/delete", "Delete a pool", "All its images and objects go with it.",
            command: "osd pool delete {pool} {pool} --yes-i-really-really-mean-it", [.pool],
            needs: .command("osd pool delete"), confirming: .pool),
        Change(
            "pool/restore", "Bring a deleted pool back", "It returns with its images.", command: "undo restore {id}",
            [.undoID], needs: .command(UndoRequest.restorePool), isPlanned: true),
        Change(
            "pool/forget", "Free a deleted pool", "It cannot be brought back any more.", command: "undo forget {id}",
            [.undoID], needs: .command(UndoRequest.forgetPool), confirming: .undoID),
    ]

    static let hosts = [
        Change(
            "osd/out", "Mark an OSD out", "Its data moves to other OSDs.", command: "osd out {id}", [.osd],
            needs: .command("osd out"),
            isPlanned: true),
        Change(
            "osd/in", "Mark an OSD in", "It stores data again.", command: "osd in {id}", [.osd],
            needs: .command("osd in")),
        Change(
            "maintenance/start", "Start maintenance", "The host's OSDs stay in while they are down, so no data moves.",
            command: "osd set-group noout {host}", [.host], needs: .command("osd set-group"), isPlanned: true),
        Change(
            "maintenance/end", "End maintenance", "The host's OSDs are marked out again if they are down for long.",
            command: "osd unset-group noout {host}", [.host], needs: .command("osd unset-group")),
        Change(
            "host/drain", "Drain a host", "All its data moves to other hosts, also if the job is interrupted.",
            command: "host drain {host}", [.host], needs: .command("host drain"), confirming: .host),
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
}
