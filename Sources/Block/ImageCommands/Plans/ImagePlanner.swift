import CommandSupport
import RADOS
import RBD
import Reports
import Wire

/// Words the plans of commands on the images of one pool or namespace. `ChangePreview` has the rules.
struct ImagePlanner: Sendable {
    let cluster: Cluster
    private let pool: any ObjectPool
    /// The words of the command, such as `rbd rm`.
    let command: String

    init(_ command: String, in place: PoolSpec, of cluster: Cluster) async throws {
        self.init(command, try await cluster.images(in: place), of: cluster)
    }

    init(_ command: String, _ images: Images, of cluster: Cluster) {
        (self.command, pool, self.cluster) = (command, images.store.pool, cluster)
    }

    var images: Images { Images(pool: pool) }
    var preview: ChangePreview { ChangePreview(images.store) }

    // MARK: Items

    func item(_ info: ImageInfo) -> Plan.Item {
        Plan.Item("image", id: info.id, name: label(info.name), TextFormat.bytes(info.header.size.rawValue))
    }

    func item(_ snapshot: ImageSnapshot, of info: ImageInfo) -> Plan.Item {
        Plan.Item(
            "snapshot", id: "\(info.id)@\(snapshot.id.rawValue)", name: Name("\(label(info.name))@\(snapshot.name)"),
            "of \(TextFormat.time(UInt64(snapshot.created.seconds)))")
    }

    func item(_ removal: ChangePreview.Removal) -> Plan.Item {
        removal.info.map(item) ?? Plan.Item("image", id: removal.id, name: label(removal.name), "only its name")
    }

    /// The image with its snapshots.
    func losses(_ removal: ChangePreview.Removal) -> [Plan.Item] {
        guard let info = removal.info else { return [] }
        return [item(info)] + info.header.visibleSnapshots.map { item($0, of: info) }
    }

    /// What was written to an image after a snapshot.
    func changes(of info: ImageInfo, since snapshot: ImageSnapshot) -> Plan.Item {
        Plan.Item(
            "changes", id: "\(info.id)@\(snapshot.id.rawValue)", name: label(info.name),
            "all that was written since \(TextFormat.time(UInt64(snapshot.created.seconds)))")
    }

    /// The pool or namespace.
    var place: Plan.Item {
        let store = images.store
        return Plan.Item(
            store.namespace.isEmpty ? "pool" : "namespace",
            id: "\(store.poolID.rawValue)" + (store.namespace.isEmpty ? "" : "/\(store.namespace)"),
            name: Name("\(store.pool.name)"))
    }

    func label(_ name: Name) -> Name { Name("\(images.store.pool.name)/\(name)") }

    // MARK: Sentences

    /// The clients that have the image open, and the holders of its attachments.
    func users(of info: ImageInfo) async throws -> [String] {
        let watchers = try await images.watchers(of: info)
        let peers = watchers.isEmpty ? [:] : try await images.users(of: info)
        return watchers.map { $0.label(peers[$0.cookie] ?? []) }
            + info.header.listedAttachments.map { "'\($0.holder)', through attachment \($0.number)" }
    }

    /// For a command that needs the image unused.
    func refusalWhileOpen(_ infos: [ImageInfo]) async throws -> [String] {
        var notes: [String] = []
        for info in infos where try await !images.watchers(of: info).isEmpty {
            notes.append("The command is refused while a client has '\(label(info.name))' open.")
        }
        return notes
    }

    /// What is known about backups. A target may have lost a backup since, so each is given with its time.
    func backups(of info: ImageInfo) async throws -> [String] {
        let seen = try await LastBackup.all(of: info, in: images).compactMap { backup in
            backup.time.map {
                "A backup was last seen at target '\(backup.target)' on \(TextFormat.time($0)). "
                    + "`nacre backup ls \(backup.target)` shows whether it is still there."
            }
        }
        return seen.isEmpty ? ["No backup of it is recorded."] : seen
    }

    func mirror(of info: ImageInfo) -> [String] {
        info.header.mirror?.role == .primary ? ["The other site moves its copy to the trash."] : []
    }
}

extension PlanOptions {
    /// `carryOut` for a plan on images.
    func carryOut(_ plan: Plan, by planner: ImagePlanner, output: Output, _ step: () async throws -> Void) async throws
    {
        try await carryOut(
            plan, in: planner.cluster, pool: try await planner.cluster.map().pools[planner.images.poolID]?.name,
            output: output, step)
    }
}
