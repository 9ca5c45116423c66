import CommandSupport
import RADOS
import RBD
import Reports
import Wire

/// The plans of commands that remove snapshots, or replace the content of images.
extension ImagePlanner {
    /// `isForced` flattens the clones first.
    func plan(removing snapshot: ImageSnapshot, of info: ImageInfo, isForced: Bool) async throws -> Plan {
        try preview.removal(of: snapshot, of: info, isForced: isForced)
        let clones =
            isForced
            ? "Its clones are flattened first, which takes space." : "Its clones keep their data and its space."
        return try await plan(
            removing: [snapshot], of: info, from: item(snapshot, of: info),
            notes: try await preview.hasClones(snapshot, of: info) ? [clones] : [])
    }

    func plan(purgingSnapshotsOf info: ImageInfo) async throws -> Plan {
        let protected = info.header.visibleSnapshots.count(where: \.isProtected)
        return try await plan(
            removing: try preview.purge(ofSnapshotsOf: info), of: info, from: item(info),
            notes: ["The image and its clones keep their data."]
                + (protected == 0 ? [] : ["\(protected) protected snapshots stay."]))
    }

    private func plan(
        removing snapshots: [ImageSnapshot], of info: ImageInfo, from target: Plan.Item, notes: [String]
    ) async throws -> Plan {
        let ids = Set(snapshots.map(\.id))
        let readers =
            await images.clients(of: info, at: { $0.map(ids.contains) ?? false })
            + info.header.listedAttachments.filter { $0.snapshot.map(ids.contains) ?? false }.map {
                "'\($0.holder)', through attachment \($0.number)"
            }
        return Plan(
            command, targets: [target], losses: snapshots.map { item($0, of: info) }, users: readers,
            stops: readers.isEmpty ? [] : ["Their reads will fail."], notes: notes,
            undoSeconds: try await images.undoPeriod(of: info, at: snapshots.first))
    }

    /// For one image, or for all of a `group`.
    func plan(rollingBack images: [(info: ImageInfo, snapshot: ImageSnapshot)], group: Plan.Item? = nil) async throws
        -> Plan
    {
        var (names, notes) = ([String](), try await refusalWhileOpen(images.map(\.info)))
        for (info, snapshot) in images {
            names += try await users(of: info)
            guard info.header.size != snapshot.size else { continue }
            notes.append(
                "The size of '\(label(info.name))' changes from \(TextFormat.bytes(info.header.size.rawValue)) to "
                    + "\(TextFormat.bytes(snapshot.size.rawValue)).")
        }
        // An interrupted rollback has no state that could be kept.
        let undo = images.allSatisfy { $0.info.header.rollingBack != nil } ? nil : try await self.images.undoPeriod()
        return Plan(
            command, targets: group.map { [$0] } ?? images.map { item($0.snapshot, of: $0.info) },
            losses: images.map { changes(of: $0.info, since: $0.snapshot) }, users: names,
            notes: notes + (undo == nil ? ["Snapshots stay. To keep the present state, take another one first."] : []),
            undoSeconds: undo)
    }

    func plan(resizing info: ImageInfo, to size: ByteCount) async throws -> Plan {
        let old = info.header.size
        guard size < old else { return Plan(command, targets: [item(info)], losses: []) }
        let end = Plan.Item(
            "range", id: "\(info.id):\(size.rawValue)-\(old.rawValue)", name: label(info.name),
            "the \(TextFormat.bytes(old.rawValue - size.rawValue)) beyond \(TextFormat.bytes(size.rawValue))")
        return Plan(
            command, targets: [item(info)], losses: [end], users: try await users(of: info),
            stops: ["A partition or a file system that reaches beyond the new end is damaged."],
            undoSeconds: try await images.undoPeriod())
    }

    /// `extent` says which parts are written.
    func plan(overwriting info: ImageInfo, _ extent: String) async throws -> Plan {
        Plan(
            command, targets: [item(info)], losses: [Plan.Item("data", id: info.id, name: label(info.name), extent)],
            users: try await users(of: info), notes: ["Snapshots stay."])
    }

    /// For commands that take the right to write from a client.
    func plan(fencing holder: Plan.Item, name: String, of info: ImageInfo) -> Plan {
        Plan(
            command, targets: [item(info)], losses: [holder], users: [name],
            stops: ["The holder loses its access. What it has not written yet is missing from the image."])
    }

    /// For a snapshot schedule. Its losses are the present snapshots beyond its retention.
    func plan(keeping keep: Retention, of subject: SnapshotSchedule.Subject, isReplacing: Bool) async throws -> Plan {
        let schedules = SnapshotSchedules(images)
        let present = isReplacing ? try await schedules.list().first { $0.subject == subject } : nil
        let expired = try await schedules.expiredSnapshots(for: subject, keeping: keep)
        let target =
            switch subject {
            case .place: place
            case .image(let name): item(try await images.info(name))
            case .group(let name): item(group: name, id: try await ImageGroups(images.store).id(of: name))
            }
        let notes = [
            present.map {
                "The present schedule runs every \($0.schedule.intervalText), and keeps \($0.keep). It is replaced."
            },
            "Each image keeps up to \(keep.most) of its scheduled snapshots, and loses the others.",
            expired.isEmpty
                ? "None is beyond that now."
                : "The next run removes the \(expired.count) beyond that, unless they are in use.",
        ]
        return Plan(
            command, targets: [target], losses: expired.map { Plan.Item("snapshot", id: $0.id, name: Name($0.name)) },
            notes: notes.compactMap(\.self))
    }

    // MARK: Groups

    func item(group name: Name, id: String, at snapshot: GroupSnapshot? = nil) -> Plan.Item {
        guard let snapshot else { return Plan.Item("group", id: id, name: label(name)) }
        return Plan.Item("group-snapshot", id: "\(id)@\(snapshot.id)", name: Name("\(label(name))@\(snapshot.name)"))
    }
}
