import ArgumentParser
import CommandSupport
import Glibc
import RADOS
import RBD
import Reports
import Wire

/// Commands of `rbd` that show images.
extension RBDCommand {
    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "ls", abstract: "Show the images of a pool.", aliases: ["list"])
        @OptionGroup var location: PoolSpecOptions
        @Flag(name: .shortAndLong, help: "Show a table.") var long = false
        @OptionGroup var clientOptions: ClientOptions

        /// Lists the readable images first, and then fails with an error that names the unreadable ones.
        func run() async throws {
            let location = try location.spec
            try await clientOptions.images(in: location) { images in
                let names = try await images.list()
                guard long else {
                    return clientOptions.output.show(names, as: XMLNames("images", "name")) {
                        $0.map { "\($0)\n" }.joined()
                    }
                }
                var rows: [ImageRow] = []
                var failures: [RBDError] = []
                let infos = await images.infos(names)
                let parents = await Self.parents(of: infos.compactMap { try? $0.get() }, in: images)
                for image in infos {
                    switch image {
                    case .success(let info):
                        rows.append(ImageRow(info, parents: parents))
                        rows += info.header.snapshots.filter {
                            !$0.isHidden && !$0.isOfGroup && !$0.isTemporary
                        }.map { ImageRow(info, $0, parents: parents) }
                    // An image that is being created or removed has no size, so it has no row.
                    case .failure(let error): if error.errno != ENOENT { failures.append(error) }
                    }
                }
                clientOptions.output.show(rows, as: XMLNames("images", "image or snapshot"), plain: Self.table)
                if let first = failures.first {
                    throw RBDError(errno: first.errno, failures.map(\.description).joined(separator: "; "))
                }
            }
        }

        /// The parents of these images, with their names; omitted if a parent does not exist any more.
        private static func parents(
            of infos: [ImageInfo], in images: Images
        ) async -> [ImageParent: ImageLocation] {
            var found: [ImageParent: ImageLocation] = [:]
            for info in infos {
                for parent in [info.header.parent] + info.header.snapshots.map(\.parent) {
                    guard let parent, found[parent] == nil else { continue }
                    found[parent] = try? await images.location(of: parent)
                }
            }
            return found
        }

        private static func table(_ rows: [ImageRow]) -> String {
            TextFormat.table(
                [
                    ("NAME", .left), ("SIZE", .right), ("PARENT", .left), ("FMT", .right), ("PROT", .left),
                    ("LOCK", .left),
                ],
                rows.map { row in
                    let name = row.snapshot.map { "\(row.image)@\($0)" } ?? row.image.text
                    return [
                        name, TextFormat.bytes(row.size), row.parent?.spec ?? "", "\(row.format)",
                        row.protected == "true" ? "yes" : "",
                        row.lockType == "exclusive" ? "excl" : row.lockType == "shared" ? "shr" : "",
                    ]
                })
        }
    }

    struct Info: AsyncParsableCommand, TargetArguments {
        static let configuration = CommandConfiguration(
            commandName: "info", abstract: "Show the properties of an image, or of a snapshot of it.")
        @OptionGroup var target: SnapshotOptionsGroup
        @Option(help: "The image's id, also of one in the trash.") var imageId: String?
        @OptionGroup var clientOptions: ClientOptions

        private var image: ImageSelector {
            get throws(CommandError) {
                guard let imageId else { return .named(try target.imageOrSnapshotSpec) }
                return .identified(
                    try TrashedImage(
                        spec: target.spec, pool: target.location.pool, namespace: target.location.namespace, id: imageId
                    ))
            }
        }
        var targets: [String] { get throws { [try image.description] } }

        func run() async throws {
            let image = try image
            try await clientOptions.rbd { cluster in
                let (images, info) = try await cluster.find(image)
                let snapshot = try image.snapshot.map { try images.find($0, info) }
                var report = ImageReport(info, snapshot)
                report.rollback = RollbackReport(of: info, in: images)
                report.claim = try await VolumeClaim(of: info, in: images.store)?.description
                if let pool = info.header.dataPool {
                    // Shows the pool's id if the pool no longer exists.
                    report.dataPool = try await cluster.map().pools[pool]?.name ?? Name("\(pool.rawValue)")
                }
                if report.createTimestamp != nil {
                    // Opening or closing an image changes its header.
                    let used = try await images.watchers(of: info).isEmpty ? images.changed(info) : Images.systemTime()
                    report.accessTimestamp = TextFormat.localTime(used)
                    report.modifyTimestamp = report.accessTimestamp
                }
                if let parent = snapshot == nil ? info.header.parent : snapshot?.parent {
                    let location = try await images.location(of: parent)
                    report.parent = ParentReport(location)
                    report.parent?.id = parent.id
                    report.parent?.trash = location.isHidden || location.nameInTrash != nil
                    report.parent?.overlap = min(parent.overlap.rawValue, report.size)
                }
                clientOptions.output.show(report, as: XMLNames("image"), plain: \.text)
            }
        }
    }

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "status", abstract: "Show who has an image open.")
        @OptionGroup var target: ImageOptionsGroup
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let spec = try target.imageSpec
            try await clientOptions.images(in: spec.place) { images in
                let info = try await images.info(spec.image)
                let watchers = try await images.watchers(of: info)
                let peers = try await images.users(of: info)
                let former = try await images.formerNames(of: info)
                var report = ImageStatus(
                    watchers: watchers.map {
                        .init(
                            address: "client.\(String($0.client, radix: 16))", client: $0.client, cookie: $0.cookie,
                            name: $0.name, peer: peers[$0.cookie]?.first, peers: peers[$0.cookie],
                            formerNames: former[$0.cookie])
                    })
                report.migration = try await MigrationReport(of: info, in: images)
                report.rollback = RollbackReport(of: info, in: images)
                report.barred = try await FencingReport(from: info, in: images)
                let attachments = AttachmentRow.all(in: info.header)
                if info.header.attachments.areRequired || !attachments.isEmpty { report.attachments = attachments }
                clientOptions.output.show(report, as: XMLNames("status")) { report in
                    let watchers = zip(watchers, report.watchers).map {
                        "\twatcher=\($1.address) \($1.address) cookie=\($1.cookie) (\($0.label($1.peers ?? [])))"
                            + ($1.formerNames.map { " as \($0.map(\.text).joined(separator: ","))" } ?? "") + "\n"
                    }
                    let more =
                        report.attachmentText + (report.barred?.text ?? "") + (report.migration?.text ?? "")
                        + (report.rollback.map { "Rollback: \($0.text)\n" } ?? "")
                    return (watchers.isEmpty ? "Watchers: none" : "Watchers:\n" + watchers.joined())
                        + (watchers.isEmpty && !more.isEmpty ? "\n" : "") + more
                }
            }
        }
    }
}

/// A line of `rbd ls -l`.
private struct ImageRow: Report {
    var image: Name
    /// The image id, which is part of the object names.
    var id: String
    /// The snapshot's name; absent for the image itself.
    var snapshot: Name?
    var snapshotId: UInt64?
    /// The size in bytes.
    var size: UInt64
    var parent: ParentReport?
    /// The image format.
    var format: Int
    /// For a snapshot: `true` or `false`, as a string, like in Ceph.
    var protected: String?
    /// `exclusive` while one host writes the image, `shared` while several may.
    var lockType: String?

    init(_ info: ImageInfo, _ snapshot: ImageSnapshot? = nil, parents: [ImageParent: ImageLocation] = [:]) {
        if snapshot == nil { lockType = info.header.owner.map { $0.isShared ? "shared" : "exclusive" } }
        let visible = snapshot == nil ? info.header.parent : snapshot?.parent
        parent = visible.flatMap { parents[$0] }.map { ParentReport($0) }
        image = info.name
        id = info.id
        self.snapshot = snapshot?.name
        snapshotId = snapshot?.id.rawValue
        size = (snapshot?.size ?? info.header.size).rawValue
        format = 2
        protected = snapshot.map { "\($0.isProtected)" }
    }
}

/// The output of `rbd info`.
private struct ImageReport: Report {
    var name: Name
    /// The image id, which is part of the object names.
    var id: String
    /// The size in bytes.
    var size: UInt64
    /// The number of data objects when the image is fully allocated.
    var objects: UInt64
    /// The base-2 logarithm of the object size.
    var order: UInt8
    /// The object size in bytes.
    var objectSize: UInt64
    var snapshotCount: Int
    /// The data pool, if it differs from the image's pool.
    var dataPool: Name?
    /// The name prefix of the data objects.
    var blockNamePrefix: String
    /// The image format.
    var format: Int
    /// The features, with the names that `rbd` uses.
    var features: [String]
    /// The operation features, which older clients would not understand.
    var opFeatures: [String]
    /// Ceph's flags for problems with an image's auxiliary data. Nacre has no such data.
    var flags: [String]
    /// The maximum number of snapshots; absent if there is no limit.
    var snapshotLimit: UInt64?
    /// The creation time, in the local time zone and in a format that `date -d` reads; absent if the header lacks it.
    var createTimestamp: String?
    /// When the image was last open or changed by a command. While a client has it open, this is the current time.
    var accessTimestamp: String?
    /// Equal to `accessTimestamp`, because reads and writes are not tracked separately.
    var modifyTimestamp: String?
    /// For a snapshot: `true` or `false`, as a string, like in Ceph.
    var protected: String?
    var parent: ParentReport?
    /// The stripe unit in bytes; only for a striped image.
    var stripeUnit: UInt64?
    /// The number of objects in a stripe.
    var stripeCount: UInt64?
    var mirroring: MirroringReport?
    var rollback: RollbackReport?
    /// The namespace and name of its claim in Kubernetes.
    var claim: String?

    init(_ info: ImageInfo, _ snapshot: ImageSnapshot? = nil) {
        name = info.name
        id = info.id
        protected = snapshot.map { "\($0.isProtected)" }
        let bytes = snapshot?.size ?? info.header.size
        size = bytes.rawValue
        let layout = info.header.layout
        objects = layout.objectCount(bytes.rawValue)
        if !layout.isStandard { (stripeUnit, stripeCount) = (layout.stripeUnit, layout.stripeCount) }
        order = info.header.order
        objectSize = info.header.objectSize
        snapshotCount = info.header.snapshots.count { !$0.isHidden && !$0.isTemporary }
        blockNamePrefix = info.header.objectPrefix
        format = 2
        features = ImageFeature.all(in: ImageFeature.reported(for: info.header.features)).map(\.name)
        mirroring = info.header.mirror.map(MirroringReport.init)
        if mirroring?.primary == false { features.append(ImageFeature.nonPrimary.name) }
        opFeatures = []
        flags = []
        createTimestamp = info.header.created.map(TextFormat.localTime)
        snapshotLimit = info.header.snapshotLimit
    }

    var text: String {
        """
        rbd image '\(name)':
        \tsize \(TextFormat.bytes(size)) in \(objects) objects
        \torder \(order) (\(TextFormat.bytes(objectSize)) objects)
        \tsnapshot_count: \(snapshotCount)
        \tid: \(id)\(dataPool.map { "\n\tdata_pool: \($0)" } ?? "")
        \tblock_name_prefix: \(blockNamePrefix)
        \tformat: \(format)
        \tfeatures: \(features.joined(separator: ", "))
        \top_features: \(opFeatures.joined(separator: ", "))
        \tflags: \(flags.joined(separator: ", "))

        """ + (createTimestamp.map { "\tcreate_timestamp: \($0)\n" } ?? "")
            + (accessTimestamp.map { "\taccess_timestamp: \($0)\n" } ?? "")
            + (modifyTimestamp.map { "\tmodify_timestamp: \($0)\n" } ?? "")
            + (snapshotLimit.map { "\tsnapshot_limit: \($0)\n" } ?? "")
            + (protected.map { "\tprotected: \($0 == "true" ? "True" : "False")\n" } ?? "")
            + (parent.map { "\tparent: \($0.text)\n\toverlap: \(TextFormat.bytes($0.overlap ?? 0))\n" } ?? "")
            + (stripeUnit.map { "\tstripe unit: \(TextFormat.bytes($0))\n" } ?? "")
            + (stripeCount.map { "\tstripe count: \($0)\n" } ?? "") + (mirroring?.text ?? "")
            + (rollback.map { "\trollback: \($0.text)\n" } ?? "")
            + (claim.map { "\tclaim: \(Text.clean($0))\n" } ?? "")
    }
}

/// A rollback that runs, or was interrupted.
private struct RollbackReport: Codable {
    /// The spec of its snapshot.
    var target: String
    var command: String

    init?(of info: ImageInfo, in images: Images) {
        guard let rollback = UnfinishedRollback(of: info, in: images.store) else { return nil }
        (target, command) = (rollback.target, rollback.command)
    }

    var text: String { "not complete; if it was interrupted, run `\(command)`" }
}

/// The parent of an image, in the output of `rbd info` and `rbd ls -l`.
private struct ParentReport: Codable {
    /// The parent's pool.
    var pool: Name
    /// The namespace; empty for the default one.
    var poolNamespace: Name
    /// The parent image's name.
    var image: Name
    /// The parent image's id; only in `rbd info`.
    var id: String?
    /// The snapshot that the clone is based on.
    var snapshot: Name
    /// Whether the parent is in the trash, or its snapshot was removed and is kept for clones; only in `rbd info`.
    var trash: Bool?
    /// The maximum number of bytes inherited from the parent; only in `rbd info`.
    var overlap: UInt64?
    /// Whether the image is in the trash; only for the text output.
    private var isInTrash = false

    private enum CodingKeys: CodingKey { case pool, poolNamespace, image, id, snapshot, trash, overlap }

    init(_ location: ImageLocation) {
        isInTrash = location.nameInTrash != nil
        pool = location.place.pool
        poolNamespace = location.place.namespace
        image = location.name ?? location.nameInTrash ?? Name(location.id)
        snapshot = location.snapshot ?? ""
    }

    /// The spec, as users write it.
    var spec: String { (poolNamespace.isEmpty ? "\(pool)" : "\(pool)/\(poolNamespace)") + "/\(image)@\(snapshot)" }
    /// The spec, followed by the image id if the parent is in the trash.
    var text: String { isInTrash ? "\(spec) (trash \(id ?? ""))" : spec }
}

/// The output of `rbd status`.
private struct ImageStatus: Report {
    /// A client that has the image open.
    struct Watcher: Codable {
        /// The client, in the form that `osd blocklist add` accepts.
        var address: String
        /// The client instance's id.
        var client: UInt64
        /// The watch cookie.
        var cookie: UInt64
        /// The name that the client gives itself.
        var name: String
        /// The address of an NBD client that uses the image through this watcher.
        var peer: String?
        /// The addresses of all its NBD clients; `peer` is the first.
        var peers: [String]?
        /// Former image names that the peers still use; absent if they use the current name.
        var formerNames: [Name]?
    }

    /// All clients that have the image open.
    var watchers: [Watcher]
    /// Absent for an image that is not being migrated.
    var migration: MigrationReport?
    /// Absent if every client may change the image.
    var barred: FencingReport?
    /// Absent unless the image is being rolled back.
    var rollback: RollbackReport?
    /// Absent unless the image has or requires attachments.
    var attachments: [AttachmentRow]?

    var attachmentText: String {
        guard let attachments else { return "" }
        return (attachments.isEmpty ? "Attachments: none, so nobody may write\n" : "Attachments:\n")
            + attachments.map { "\t\($0.number) \(Text.clean($0.holder.text)) (\($0.access))\n" }.joined()
    }
}

/// The clients that are barred from changing an image, in the output of `rbd status`.
private struct FencingReport: Codable {
    /// The clients of a gateway.
    struct Clients: Codable {
        /// The gateway's host and addresses, optionally preceded by the clients' addresses. For a mapped device, this
        /// is `device` and an id.
        var gateway: String
        /// When the bar expires if the clients stay disconnected; absent while they are connected.
        var until: String?
    }

    /// The clients that lost the image.
    var clients: [Clients]
    /// The owner that took the image over.
    var owner: String
    /// The command that gives the image back to the fenced clients.
    var liftedBy: String

    /// Nil if every client may change the image.
    init?(from info: ImageInfo, in images: Images) async throws {
        let barred = try await images.barred(from: info)
        guard !barred.isEmpty, let owner = info.header.owner else { return nil }
        clients = barred.map {
            .init(gateway: $0.gateway, until: $0.isDevice ? nil : $0.until.map(TextFormat.localTime))
        }
        self.owner = owner.name
        let location = try await images.location(of: info).place
        liftedBy =
            "rbd lock rm \(location)/\(info.name) 'auto \(owner.client)' client.\(String(owner.client, radix: 16))"
    }

    var text: String {
        let lines = clients.map { clients in
            guard !Seat.isDevice(clients.gateway) else {
                return "Barred: \(clients.gateway), until it is mapped again: \(owner) took the image from it\n"
            }
            return "Barred: clients of \(clients.gateway), "
                + (clients.until.map { "until \($0)" } ?? "as long as they are connected")
                + ": \(owner) took the image from them\n"
        }
        let mayBeLifted = clients.contains { !Seat.isDevice($0.gateway) }
        return lines.joined() + (mayBeLifted ? "\tto let them write: \(liftedBy)\n" : "")
    }
}
