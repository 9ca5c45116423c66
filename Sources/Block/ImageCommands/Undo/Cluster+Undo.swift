import CommandSupport
import RADOS
import RBD
import Reports
import Wire

extension UndoTerm {
    /// Runs a command of a person. While `undo_period` is set, what it removes through `Images` is kept.
    package static func applying<Result>(of cluster: Cluster, _ body: () async throws -> Result) async rethrows
        -> Result
    {
        try await $source.withValue(MonitorsTerm(cluster: cluster), operation: body)
    }
}

private struct MonitorsTerm: UndoTermSource {
    let cluster: Cluster

    func term() async throws(RBDError) -> UndoTerm? {
        let status: UndoStatus
        do { status = try await cluster.undoStatus(UndoRequest.period) } catch {
            throw RBDError(errno: error.errno, "nothing was changed, because undo_period is unknown: \(error)")
        }
        return status.period.map { UndoTerm(seconds: $0, from: status.latestNow) }
    }
}

extension Cluster {
    /// Below the level of `undo`, nothing is kept.
    package func undoStatus(_ command: String = UndoRequest.status) async throws(CommandError) -> UndoStatus {
        guard try await ClusterConnection(cluster: self).map().supports(.undo) else {
            return UndoStatus(period: nil, now: 0...0)
        }
        return try await administration.report(command)
    }

    package func undoEntries(in store: ImageStore) async throws -> [UndoEntry] {
        try await UndoIndex(store, period: undoStatus().period).entries()
    }
}

extension UndoEntry {
    /// One word for programs.
    var kind: String {
        switch record.kind {
        case .image: "image"
        case .trashedImage: "trashed-image"
        case .snapshot: "snapshot"
        case .groupSnapshot: "group-snapshot"
        case .rollback: "rollback"
        case .groupRollback: "group-rollback"
        case .shrink: "shrink"
        }
    }

    /// The spec of the image, group or snapshot that it brings back.
    func name(in store: ImageStore) -> Name {
        let isOfGroup = record.kind == .groupSnapshot || record.kind == .groupRollback
        let name = isOfGroup ? record.name : images.first?.name ?? record.name
        let isSnapshot = !record.keepsImage && !record.keepsState
        return Name("\(store.pool.name)/\(name)" + (isSnapshot ? "@\(record.snapshot)" : ""))
    }

    /// What is kept, for people.
    package func text(in store: ImageStore) -> String {
        let name = "'\(name(in: store))'"
        let step = record.snapshot.isEmpty ? "an undo" : "its rollback to '\(record.snapshot)'"
        return switch record.kind {
        case .image: "image \(name)"
        case .trashedImage: "image \(name) of the trash"
        case .snapshot: "snapshot \(name)"
        case .groupSnapshot: "group snapshot \(name)"
        case .rollback: "image \(name) before \(step)"
        case .groupRollback: "group \(name) before \(step)"
        case .shrink: "image \(name) before it was shrunk"
        }
    }
}
