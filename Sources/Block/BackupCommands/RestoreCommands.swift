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
            continues it. A damaged backup does not stop the other images; `export --skip-damaged` saves what is left of it.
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
    @Option(help: "The pool for the data. Default: the data pool that the image had.") var dataPool: Name?
    @OptionGroup var progress: ProgressOptions
    @OptionGroup var clientOptions: ClientOptions

    func perform() async throws {
        let scope = try scope.scope(image: spec)
        let (target, catalog) = try await source.catalog(for: scope, clientOptions)
        var refused: [BackupError] = []
        let (all, group) = try plan(scope, catalog, &refused)
        if all.isEmpty { return try fail(with: refused) }
        // Told at once, because the others may take hours.
        for error in refused { Notice.printMessage(error.description) }
        var damaged: [StoredBackup: BackupError] = [:]
        try await clientOptions.withCluster { connection in
            damaged = try await progress.result(of: "Restoring") { [dataPool] report in
                try await Backups(connection.cluster, target).restore(
                    all, into: group, dataPool: dataPool, progress: report)
            }
        }
        let done = all.filter { damaged[$0.backup] == nil }
        let failures = all.compactMap { damaged[$0.backup] }
        if done.isEmpty { return try fail(with: failures) }
        let rows = done.map { Restored(image: Name($0.destination.description), backup: BackupRow($0.backup)) }
        clientOptions.output.show(rows, as: XMLNames("images")) { _ in
            done.map { "restored \($0.backup) as '\($0.destination)'\n" }.joined()
        }
        guard let first = (failures + refused).first else { return }
        let count = "\(failures.count + refused.count) of \(all.count + refused.count) images"
        let rest = group == nil ? "" : ", and the group was not created"
        try fail(with: failures + [BackupError(errno: first.errno, "\(count) were not restored\(rest)")])
    }

    private struct Restored: Codable {
        var image: Name
        var backup: BackupRow
    }

    /// `refused` gets the reason for each image of a pool whose backup the user has to choose.
    private func plan(_ scope: BackupScope, _ catalog: BackupCatalog, _ refused: inout [BackupError]) throws -> (
        [Restoration], group: ImageSpec?
    ) {
        let (name, id) = (choice.at, choice.imageId)
        func old(_ image: Name) throws -> ImageSpec { try ImageSpec(parsing: image.text) }
        switch scope {
        case .image(let spec):
            let backup = try catalog.backup(of: try Name(ofImage: spec.description), name: name, id: id)
            return ([Restoration(backup, as: try new(for: spec))], nil)
        case .group(let spec):
            let group = try new(for: spec)
            let all = try catalog.backups(ofGroup: Name(spec.description), name: name, id: id).map {
                Restoration($0, as: try ImageSpec(in: group.place, image: try old($0.head.image.name).image))
            }
            return (all, group)
        case .pool(let place):
            let home = try destination.map { try PoolSpec(parsing: $0) } ?? place
            let found = catalog.matching(name: name, id: id)
            let images = found.lastNames.filter { $0.image.dropping("\(place)/") != nil }
            guard !images.isEmpty else { throw catalog.missing("an image in '\(place)'", name: name, id: id) }
            let all = try images.compactMap { image, onlyID -> Restoration? in
                var spec = try old(image)
                let isInner = spec.place.namespace != place.namespace
                guard !isInner || home.namespace.isEmpty else {
                    throw CommandError(
                        errno: EINVAL, "'\(image)' has a namespace of its own: give only a pool with --as")
                }
                spec.place = PoolSpec(pool: home.pool, namespace: isInner ? spec.place.namespace : home.namespace)
                do {
                    return Restoration(try catalog.backup(of: image, name: name, id: onlyID ?? id), as: spec)
                } catch let error as BackupError {
                    refused.append(error)
                    return nil
                }
            }
            // A damaged manifest tells neither its pool nor its name, and no image may be left out silently.
            for broken in catalog.damaged
            where !all.contains(where: { $0.backup.chain.imageID == broken.chain.imageID })
                && !images.contains(where: { $0.image == catalog.image(of: broken) })
            {
                Notice.printMessage(
                    "backup '\(broken.name)' of '\(catalog.image(of: broken))' is not restored: \(broken.error)")
            }
            return (all, nil)
        }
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
