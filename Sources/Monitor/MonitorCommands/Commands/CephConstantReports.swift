import ArgumentParser
import Glibc
import Wire

/// Empty replies about Ceph features that Nacre does not have, in the format that scripts for Ceph expect.
enum CephConstantReports {
    private static let none = [JSONFields]()
    private static let emptyObject: JSONFields = [:]

    struct Devices: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("device ls", "`disk ls` shows the disks of OSDs.", isShown: false)

        func reply(_ view: ClusterView) -> CephReport {
            CephReport(none, text: "DEVICE  HOST:DEV  DAEMONS  WEAR  LIFE EXPECTANCY")
        }
    }

    struct Services: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "service dump", "For scripts written for Ceph: see `service ls`.", isShown: false)

        func reply(_ view: ClusterView) -> CephReport {
            CephReport(["epoch": 1, "modified": CephFields.never, "services": emptyObject] as JSONFields)
        }
    }

    struct ServiceStatus: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "service status", "For scripts written for Ceph: see `service ls`.", isShown: false)

        func reply(_ view: ClusterView) -> CephReport { CephReport(emptyObject) }
    }

    struct ManagerServices: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("mgr services", "There is no manager.", isShown: false)

        func reply(_ view: ClusterView) -> CephReport { CephReport(emptyObject) }
    }

    struct Progress: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "progress", "For scripts written for Ceph: `status` shows the progress of recovery.", isShown: false)

        func reply(_ view: ClusterView) -> CephReport {
            CephReport(["completed": none, "events": none] as JSONFields, text: "", note: "Nothing in progress")
        }
    }

    struct ProgressData: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "progress json", "For scripts written for Ceph: `status` shows the progress of recovery.", isShown: false)

        func reply(_ view: ClusterView) -> CephReport { CephReport(["completed": none, "events": none] as JSONFields) }
    }

    struct Telemetry: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "telemetry status", "Nothing is reported to anybody.", aliases: ["off"], isShown: false)

        func reply(_ view: ClusterView) -> CephReport { CephReport(["enabled": false] as JSONFields) }
    }

    // MARK: Features that Nacre lacks

    struct Orchestrator: ClusterCommand, QueryHandler {
        static let entry = CommandEntry(
            "orch", "There is no orchestrator: daemons are started as services.", isShown: false)
        @Argument(parsing: .allUnrecognized, help: "Ignored arguments.") var words: [String] = []
        static let wire: WireFields = ["words": .unsent]

        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            throw CommandFailure(
                ENOENT, "No orchestrator configured: daemons run as services of their hosts, `node ls` shows where")
        }
    }
}
