import ArgumentParser
import Backups
import CommandSupport
import Glibc
import ImageCommands
import RBD
import Reports
import Wire

struct RestoreCommand: BackupSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "restore", abstract: "Create an image from a backup, or all images of a group or a pool.",
        discussion: """
            Without --at, the newest state is restored. No image is overwritten. The new one has the holes, the metadata \
            and the layout of the old one, and cannot be opened before it is complete. Repeating an interrupted command \
            continues it. A damaged backup does not stop the other images; `export --skip-damaged` saves what is left of it. \
            With --pool, groups are restored at one moment, and the exit status is 0 only if no image is missing.
            """)
    @OptionGroup var source: SourceOptions
    @Argument(help: ArgumentHelp("The image that was backed up, as [pool/]image.", valueName: "image-spec"))
    var spec: String?
    @OptionGroup var scope: ScopeOptions
    @OptionGroup var selector: BackupSelector
    @Option(
        name: .customLong("as"),
        help: ArgumentHelp(
            """
            The new image or group, as [pool/]name; with --pool, the pool for the images. Default: the old name. A name \
            without a pool is in the old pool.
            """, valueName: "name"))
    var destination: String?
    @Option(
        name: .customLong("run"),
        help: ArgumentHelp(
            """
            With --pool: only the images that it had at the run with this name, or at the newest complete one with \
            'latest'. Default: every image that has a backup, also those that were removed.
            """, valueName: "name"))
    var runName: Name?
    @Option(help: "The pool for the data. Default: the data pool that the image had.") var dataPool: Name?
    @OptionGroup var progress: ProgressOptions
    @OptionGroup var clientOptions: ClientOptions

    func validate() throws {
        guard runName != nil, scope.pool == nil || selector.at != nil else { return }
        throw ValidationError("--run chooses the backups of a pool: give --pool, and leave out --at")
    }

    func perform() async throws {
        let scope = try scope.scope(image: spec), isPool = self.scope.pool != nil
        let (target, catalog) = try await source.openAndReadCatalog(for: scope, clientOptions)
        let plan = try makePlan(scope, catalog)
        if plan.images.isEmpty { return try fail(with: plan.failures) }
        if !isPool { selector.printNewerBackups(than: plan.images.map(\.backup), in: catalog) }
        // Report these errors now, because restoring the other images may take hours.
        for error in plan.failures { Notice.printMessage(error.description) }
        var result = RestoreResult()
        try await clientOptions.withCluster { connection in
            result = try await progress.runWithResult(of: "Restoring") { [dataPool] report in
                try await Backups(connection.cluster, target).restore(
                    plan.images, groups: plan.groups, dataPool: dataPool, skipsConflicts: isPool, progress: report)
            }
        }
        result.groupFailures += plan.groupFailures
        let done = plan.images.filter { result.failures[$0.backup] == nil }
        let failures = plan.images.compactMap { result.failures[$0.backup] }
        if done.isEmpty { return try fail(with: failures) }
        let rows = done.map {
            RestoredImage(
                image: Name($0.destination.description), backup: BackupRow($0.backup),
                doneBefore: result.doneBefore.contains($0.backup))
        }
        clientOptions.output.show(rows, as: XMLNames("images")) { _ in
            zip(done, rows).map { one, row in
                row.doneBefore
                    ? "'\(one.destination)' was restored before, and keeps its present data\n"
                    : "restored \(one.backup) as '\(one.destination)'\n"
            }.joined()
        }
        guard let first = (failures + plan.failures).first else { return try fail(with: result.groupFailures) }
        let missing = plan.failures.count + plan.unlistedFailures
        let count = "\(failures.count + missing) of \(plan.images.count + missing) images"
        let rest =
            plan.groups.isEmpty || failures.isEmpty
            ? "" : ", and \(isPool ? "no group of theirs was" : "the group was not") created"
        try fail(
            with: failures + result.groupFailures + [
                BackupError(errno: first.errno, "\(count) were not restored\(rest)")
            ])
    }

    private struct RestoredImage: Codable {
        var image: Name
        var backup: BackupRow
        var doneBefore: Bool
    }

    private struct Plan {
        var images: [Restoration]
        /// The new groups, with the names of their images.
        var groups: [ImageSpec: [Name]] = [:]
        /// The errors for the pool's images that have no backup to restore.
        var failures: [BackupError] = []
        var groupFailures: [BackupError] = []
        var unlistedFailures = 0
    }

    private func makePlan(_ scope: BackupScope, _ catalog: BackupCatalog) throws -> Plan {
        let (name, id) = (selector.at, selector.imageId)
        switch scope {
        case .image(let spec):
            let backup = try catalog.backup(of: try Name(ofImage: spec.description), name: name, id: id)
            return Plan(images: [Restoration(backup, as: try newSpec(for: spec))])
        case .group(let spec):
            let group = try newSpec(for: spec)
            let all = try catalog.backups(ofGroup: Name(spec.description), name: name, id: id).map {
                Restoration(
                    $0, as: try ImageSpec(in: group.place, image: try ImageSpec(parsing: $0.head.image.name.text).image)
                )
            }
            return Plan(images: all, groups: [group: all.map(\.destination.image)])
        case .pool(let poolSpec):
            let selection =
                try runName.map { try catalog.selection(in: "\(poolSpec)", run: $0, id: id) }
                ?? catalog.selection(in: "\(poolSpec)", name: name, id: id)
            var plan = Plan(
                images: try selection.backups.map {
                    Restoration($0, as: try newSpec(for: $0.head.image.name, in: poolSpec))
                },
                failures: selection.failures, groupFailures: selection.groupFailures,
                unlistedFailures: selection.unlistedFailures)
            for group in selection.groups {
                plan.groups[try newSpec(for: group.name, in: poolSpec)] = try group.images.map {
                    try newSpec(for: $0, in: poolSpec).image
                }
            }
            for notice in selection.notices { Notice.printMessage(notice) }
            return plan
        }
    }

    /// The new name of an image or a group of a pool.
    private func newSpec(for old: Name, in poolSpec: PoolSpec) throws -> ImageSpec {
        let targetPool = try destination.map { try PoolSpec(parsing: $0) } ?? poolSpec
        var spec = try ImageSpec(parsing: old.text)
        let isInner = spec.place.namespace != poolSpec.namespace
        guard !isInner || targetPool.namespace.isEmpty else {
            throw CommandError(errno: EINVAL, "'\(old)' has a namespace of its own: give only a pool with --as")
        }
        spec.place = PoolSpec(pool: targetPool.pool, namespace: isInner ? spec.place.namespace : targetPool.namespace)
        return spec
    }

    private func newSpec(for old: ImageSpec) throws -> ImageSpec {
        guard let destination else { return old }
        let spec = try ImageSpec(parsing: destination, from: old.place)
        guard spec.snapshot == nil else {
            throw CommandError(errno: EINVAL, "'\(spec)' names a snapshot: give --as [pool/]name")
        }
        return spec
    }
}
