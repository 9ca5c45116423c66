import FileFormat
import FileStore
import Glibc
import Reports
import Wire

extension PlanRequest {
    /// The answer of a dry run; nil if the command goes on. Throws ESTALE if another plan was expected.
    func earlyAnswer(for plan: Plan) throws(FileError) -> CephReport? {
        if let mismatch = plan.mismatch(with: digest) { throw FileError(ESTALE, mismatch) }
        return isDryRun ? CephReport(encoding: PlannedResult(plan)) : nil
    }
}

/// The plans of commands that remove or restrict something. An attempt is one transaction, so the plan still holds
/// when the command changes the rows.
extension SubvolumeCommand {
    /// Returns a `PlannedResult`.
    func executePlanned(_ command: String, _ execute: () throws -> CephReport?) throws -> CephReport {
        let plan = try plan(of: command)
        return try PlanRequest(arguments).earlyAnswer(for: plan)
            ?? CephReport(encoding: PlannedResult(plan, report: try execute()))
    }

    /// Throws what the command would throw.
    private func plan(of command: String) throws -> Plan {
        switch command.trimmingPrefix("fs ") {
        case "subvolume rm":
            let subvolume = try removableSubvolume()
            guard subvolume.state != .retained else { return Plan(command, targets: [], losses: []) }
            let usage = try tree.usage(of: subvolume.id), users = users(of: subvolume)
            let item = item(subvolume, "\(TextFormat.bytes(usage.bytes)) in \(usage.files) files and directories")
            return Plan(
                command, targets: [item], losses: [item], users: users,
                stops: users.isEmpty ? [] : ["Its clients lose their open files."],
                notes: subvolume.snapshots.isEmpty ? [] : ["Its snapshots stay."])
        case "subvolume snapshot rm":
            let subvolume = try ownerOfSnapshot()
            let snapshot = item(try core.snapshots.removableSnapshot(try nameArgument("snap_name"), of: subvolume))
            return Plan(command, targets: [item(subvolume), snapshot], losses: [snapshot])
        case "subvolumegroup rm":
            let group = try removableGroup(),
                item = Plan.Item("subvolume-group", id: "\(group.number)", name: group.name)
            return Plan(command, targets: [item], losses: [item])
        case "clone cancel":
            let clone = try unfinishedClone(),
                copy = Plan.Item("copy", id: "\(clone.id)", name: clone.name, "unfinished")
            return Plan(command, targets: [item(clone)], losses: [copy])
        case "subvolume resize":
            let (subvolume, size, used) = try checkedResize()
            let stop = "It stores \(TextFormat.bytes(used)) already, so with this quota writes that need space fail."
            return Plan(
                command, targets: [item(subvolume)], losses: [], users: users(of: subvolume),
                stops: size > 0 && used >= size ? [stop] : [])
        case "subvolume metadata rm", "subvolume snapshot metadata rm":
            let (subvolume, path) = try metadata(for: command[...]), key = try existingKey(in: subvolume[keyPath: path])
            var targets = [item(subvolume)]
            if command.contains("snapshot") {
                targets.append(item(subvolume.snapshots[try snapshotIndex(in: subvolume)]))
            }
            return Plan(command, targets: targets, losses: [Plan.Item("value", id: key, name: Name(key))])
        default: throw FileError(EINVAL, "'\(command)' is not a change with a plan")
        }
    }

    /// The number of a subvolume may be used again.
    private func item(_ subvolume: Subvolume, _ detail: String? = nil) -> Plan.Item {
        Plan.Item("subvolume", id: "\(subvolume.id)@\(subvolume.created)", name: subvolume.name, detail)
    }

    private func item(_ snapshot: Subvolume.Snapshot) -> Plan.Item {
        Plan.Item("snapshot", id: "\(snapshot.id)", name: snapshot.name, "of \(Self.formatTime(snapshot.created)) UTC")
    }

    /// The clients that have some of its files open or cached.
    private func users(of subvolume: Subvolume) -> [String] {
        core.sessions.sortedByID.filter { $0.inodes.contains { tree.subvolumeID(of: $0) == subvolume.id } }.map(\.name)
    }
}
