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
    @OptionGroup var choice: ChoiceOptions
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
        guard runName != nil, scope.pool == nil || choice.at != nil else { return }
        throw ValidationError("--run chooses the backups of a pool: give --pool, and leave out --at")
    }

    func perform() async throws {
        let scope = try scope.scope(image: spec), isPool = self.scope.pool != nil
        let (target, catalog) = try await source.catalog(for: scope, clientOptions)
        let plan = try plan(scope, catalog)
        if plan.images.isEmpty { return try fail(with: plan.refused) }
        // Told at once, because the others may take hours.
        for error in plan.refused { Notice.printMessage(error.description) }
        var result = RestoreResult()
        try await clientOptions.withCluster { connection in
            result = try await progress.result(of: "Restoring") { [dataPool] report in
                try await Backups(connection.cluster, target).restore(
                    plan.images, groups: plan.groups, dataPool: dataPool, skipsObstacles: isPool, progress: report)
            }
        }
        result.groupFailures += plan.refusedGroups
        let done = plan.images.filter { result.failures[$0.backup] == nil }
        let failures = plan.images.compactMap { result.failures[$0.backup] }
        if done.isEmpty { return try fail(with: failures) }
        let rows = done.map {
            Restored(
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
        guard let first = (failures + plan.refused).first else { return try fail(with: result.groupFailures) }
        let missing = plan.refused.count + plan.unnamed
        let count = "\(failures.count + missing) of \(plan.images.count + missing) images"
        let rest =
            plan.groups.isEmpty || failures.isEmpty
            ? "" : ", and \(isPool ? "no group of theirs was" : "the group was not") created"
        try fail(
            with: failures + result.groupFailures + [
                BackupError(errno: first.errno, "\(count) were not restored\(rest)")
            ])
    }

    private struct Restored: Codable {
        var image: Name
        var backup: BackupRow
        var doneBefore: Bool
    }

    private struct Plan {
        var images: [Restoration]
        /// The new groups, with the names of their images.
        var groups: [ImageSpec: [Name]] = [:]
        /// Why images of a pool have no backup to restore.
        var refused: [BackupError] = []
        var refusedGroups: [BackupError] = []
        var unnamed = 0
    }

    private func plan(_ scope: BackupScope, _ catalog: BackupCatalog) throws -> Plan {
        let (name, id) = (choice.at, choice.imageId)
        switch scope {
        case .image(let spec):
            let backup = try catalog.backup(of: try Name(ofImage: spec.description), name: name, id: id)
            return Plan(images: [Restoration(backup, as: try new(for: spec))])
        case .group(let spec):
            let group = try new(for: spec)
            let all = try catalog.backups(ofGroup: Name(spec.description), name: name, id: id).map {
                Restoration(
                    $0, as: try ImageSpec(in: group.place, image: try ImageSpec(parsing: $0.head.image.name.text).image)
                )
            }
            return Plan(images: all, groups: [group: all.map(\.destination.image)])
        case .pool(let place):
            let selection =
                try runName.map { try catalog.selection(in: "\(place)", run: $0, id: id) }
                ?? catalog.selection(in: "\(place)", name: name, id: id)
            var plan = Plan(
                images: try selection.backups.map { Restoration($0, as: try new(for: $0.head.image.name, in: place)) },
                refused: selection.failures, refusedGroups: selection.groupFailures, unnamed: selection.unnamed)
            for group in selection.groups {
                plan.groups[try new(for: group.name, in: place)] = try group.images.map {
                    try new(for: $0, in: place).image
                }
            }
            for note in selection.notes { Notice.printMessage(note) }
            return plan
        }
    }

    /// The new name of an image or a group of a pool.
    private func new(for old: Name, in place: PoolSpec) throws -> ImageSpec {
        let home = try destination.map { try PoolSpec(parsing: $0) } ?? place
        var spec = try ImageSpec(parsing: old.text)
        let isInner = spec.place.namespace != place.namespace
        guard !isInner || home.namespace.isEmpty else {
            throw CommandError(errno: EINVAL, "'\(old)' has a namespace of its own: give only a pool with --as")
        }
        spec.place = PoolSpec(pool: home.pool, namespace: isInner ? spec.place.namespace : home.namespace)
        return spec
    }

    private func new(for old: ImageSpec) throws -> ImageSpec {
        guard let destination else { return old }
        let spec = try ImageSpec(parsing: destination, from: old.place)
        guard spec.snapshot == nil else {
            throw CommandError(errno: EINVAL, "'\(spec)' names a snapshot: give --as [pool/]name")
        }
        return spec
    }
}

struct ExportCommand: BackupSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract: "Write the disk in a backup to a file. With a URL or a path, this needs no cluster.",
        discussion: """
            Without --at, the newest state is written. The file is a raw disk with the holes of the image, and gets its \
            name when it is complete.
            """)
    @OptionGroup var source: SourceOptions
    @Argument(help: ArgumentHelp("The image that was backed up, as [pool/]image.", valueName: "image-spec"))
    var spec: String
    @Argument(help: "A new file, or - for standard output.") var file: String
    @OptionGroup var choice: ChoiceOptions
    @Flag(
        help:
            "Write zeros for blocks that are damaged or missing, and name them. The file stays, but the command fails.")
    var skipDamaged = false
    @OptionGroup var progress: ProgressOptions
    @OptionGroup var clientOptions: ClientOptions

    func perform() async throws {
        let image = try ImageSpec(withoutSnapshot: spec)
        let (target, catalog) = try await source.catalog(for: .image(image), clientOptions)
        let backup = try catalog.backup(of: Name(image.description), name: choice.at, id: choice.imageId)
        let skipped = try await progress.result(of: "Exporting backup") { [file, skipDamaged] report in
            let output = try OutputFile(file)
            var skipped: [BackupError] = []
            func skip(_ range: Range<UInt64>, _ error: BackupError) {
                let text = "\(error): wrote \(range.count) zeros at offset \(range.lowerBound)"
                skipped.append(BackupError(errno: error.errno, text))
            }
            try await target.read(backup, skip: skipDamaged ? skip : nil, progress: { report?($0 << 20, $1 << 20) }) {
                offset, content in
                for (range, isZero) in content.zeroAndDataRanges(at: offset, of: ImageLimits.sparseBlock) where !isZero
                {
                    try output.skip(to: offset + UInt64(range.lowerBound))
                    try output.write(content[range])
                }
            }
            try output.skip(to: backup.head.image.size)
            try output.complete()
            return skipped
        }
        try fail(with: skipped)
        guard file != "-" else { return }
        clientOptions.output.show(BackupRow(backup), as: XMLNames("backup")) { _ in "wrote \(backup) to \(file)" }
    }
}
