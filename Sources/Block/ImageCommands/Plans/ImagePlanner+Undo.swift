import RADOS
import RBD
import Reports
import Wire

/// The plans of commands that keep all images, but give up what `nacre undo` could bring back.
extension ImagePlanner {
    func planRemovingNamespace() async throws -> Plan {
        let entries = try await UndoIndex(images.store).entries()
        var losses = entries.map { $0.item(in: images.store) }
        for info in entries.flatMap(\.images) { losses += try await removedClones(of: info) ?? [] }
        return Plan(command, targets: [place], losses: losses)
    }

    /// The clones that only `nacre undo` keeps, and that cannot be read without this image. Nil if it has others.
    func removedClones(of info: ImageInfo) async throws -> [Plan.Item]? {
        guard !info.header.snapshots.isEmpty else { return [] }
        let prefix = ImageNaming.children(of: nil)
        let children = try await images.store.entries(of: info.headerObject, prefix: prefix, "the clones") {
            entry throws(WireError) in try ImageChild(decoding: entry.value)
        }
        if !children.isEmpty, try await !ImageClones(images.store).children(of: info).isEmpty { return nil }
        return children.map { Plan.Item("removed-clone", id: $0.id, name: Name($0.id), "kept for `nacre undo`") }
    }

    /// An image cannot move while removed clones read from it.
    func plan(preparingMigrationOf info: ImageInfo) async throws -> Plan {
        let clones = try await removedClones(of: info)
        return Plan(
            command, targets: [item(info)], losses: clones ?? [],
            notes: clones == nil ? ["The command is refused while the image has clones."] : [])
    }

    /// The old image may be gone, if an earlier commit was interrupted.
    func plan(committingMigrationOf name: Name, cuttingOff clients: String?) async -> Plan {
        let info = try? await images.store.leading(to: name).info
        let entries = (info?.header.snapshots ?? []).compactMap { snapshot in
            snapshot.undoID.map { Plan.Item("undo-entry", id: $0, name: label(name), "kept in the old image") }
        }
        return Plan(
            command, targets: info.map { [item($0)] } ?? [], losses: entries,
            stops: clients.map { ["This cuts off \($0)."] } ?? [])
    }
}
