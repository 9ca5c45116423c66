import ArgumentParser
import Glibc
import Wire

/// Empty replies about Ceph features that Nacre does not have, in the format that scripts for Ceph expect.
enum CephConstantReports {
    private static func reply(_ value: some JSONPart, _ text: String? = "", note: String? = nil)
        -> CommandTable.Function
    {
        let reply = CephReport(value, text: text, note: note)
        return .read { _, _ in CommandResult(reply) }
    }

    private static let none = [JSONFields]()
    private static let emptyObject: JSONFields = [:]

    struct Devices: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "device ls", "`disk ls` shows the disks of OSDs.", isShown: false,
            reply(none, "DEVICE  HOST:DEV  DAEMONS  WEAR  LIFE EXPECTANCY"))
    }

    struct Services: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "service dump", "For scripts written for Ceph: see `service ls`.", isShown: false,
            reply(["epoch": 1, "modified": CephFields.never, "services": emptyObject] as JSONFields, nil))
    }

    struct ServiceStatus: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "service status", "For scripts written for Ceph: see `service ls`.", isShown: false,
            reply(emptyObject, nil))
    }

    struct ManagerServices: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "mgr services", "There is no manager.", isShown: false, reply(emptyObject, nil))
    }

    struct Progress: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "progress", "For scripts written for Ceph: `status` shows the progress of recovery.", isShown: false,
            reply(["completed": none, "events": none] as JSONFields, note: "Nothing in progress"))
    }

    struct ProgressData: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "progress json", "For scripts written for Ceph: `status` shows the progress of recovery.", isShown: false,
            reply(["completed": none, "events": none] as JSONFields, nil))
    }

    struct Telemetry: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "telemetry status", "Nothing is reported to anybody.", aliases: ["off"], isShown: false,
            reply(["enabled": false] as JSONFields, nil))
    }

    // MARK: Features that Nacre lacks

    struct Orchestrator: ClusterCommand {
        static let entry = CommandEntry(
            "orch", "There is no orchestrator: daemons are started as services.", isShown: false,
            .read { _, _ throws(CommandFailure) in
                throw CommandFailure(
                    ENOENT, "No orchestrator configured: daemons run as services of their hosts, `node ls` shows where")
            })
        @Argument(parsing: .allUnrecognized, help: "Ignored arguments.") var words: [String] = []
    }
}
