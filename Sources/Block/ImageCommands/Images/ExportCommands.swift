import ArgumentParser
import CommandSupport
import Glibc
import RADOS
import RBD
import Wire

extension RBDCommand {
    struct Export: AsyncParsableCommand, TargetArguments {
        static let configuration = CommandConfiguration(
            commandName: "export", abstract: "Write an image, or a snapshot of it, to a file.",
            discussion: "The file gets its name when it is complete. Holes of the image become holes of the file.")
        @OptionGroup var target: SnapshotOptionsGroup
        @Argument(
            help: ArgumentHelp(
                "A new file, or - for standard output. Default: the image's name.", valueName: "path-name"))
        var file: String?
        @Option(help: "The same.") var path: String?
        @Option(help: "1: the bytes of the image. 2: the image with its snapshots.") var exportFormat = ExportVersion
            .raw
        @OptionGroup var progress: ProgressOptions
        @OptionGroup var clientOptions: ClientOptions
        var targets: [String] { get throws { [try target.specAndArgument(file).0.description] } }

        func run() async throws {
            let (spec, argument) = try target.specAndArgument(file)
            let path = try FileArgument.positionalOrOption(argument, path) ?? spec.image.text
            let format = exportFormat
            try await clientOptions.rbd { cluster in
                try await progress.runInterruptible("Exporting image") { report in
                    try await cluster.withConsistentView(spec) { spec, pool in
                        switch format {
                        case .raw: try await Self.exportBytes(spec, pool, to: path, report)
                        case .complete: try await Self.exportHistory(spec, pool, to: path, report)
                        }
                    }
                }
            }
        }

        private static func exportBytes(_ spec: ImageSpec, _ pool: RADOSPool, to path: String, _ report: Progress?)
            async throws
        {
            let images = Images(pool: pool)
            let (info, snapshot) = try await images.info(spec.image, at: spec.snapshot)
            let file = try OutputFile(path)
            try await ImageHistory.read(info, at: snapshot, since: nil, in: pool, report) { record in
                switch record {
                case .data(let offset, _): try file.padWithZeros(to: offset)
                case .bytes(let bytes): try file.write(bytes)
                case .size(let size): file.size = size
                case .from, .to, .isProtected, .zeros, .end: break
                }
            }
            try file.padWithZeros(to: file.size)
            try file.complete()
        }

        private static func exportHistory(_ spec: ImageSpec, _ pool: RADOSPool, to path: String, _ report: Progress?)
            async throws
        {
            let history = try await ImageHistory(of: spec.image, at: spec.snapshot, in: pool)
            let file = try OutputFile(path)
            let header = history.info.header
            try file.write(ExportRecord.banner)
            // Features that RBD does not know are removed, because it would refuse the import. Layering is added,
            // because RBD would not protect snapshots without it. The migration feature is removed, because RBD would
            // search forever for the rest of the image.
            let features = ImageFeature.bits(
                of: ImageFeature.all(in: ImageFeature.reported(for: header.features)).filter {
                    $0 != .migrating && $0 != .operations
                })
            let records: [ExportRecord] = [
                .order(UInt64(header.order)), .features(features), .stripeUnit(header.layout.stripeUnit),
                .stripeCount(header.layout.stripeCount),
            ]
            let metadata = try await Images(pool: pool).pinned(to: history.info).metadata(of: spec.image).map { entry in
                ExportRecord.metadata(key: Name(entry.key), value: Bytes(entry.value))
            }
            let count = ExportRecord.diffs(UInt64(history.snapshots.count) + 1)
            for record in records + metadata + [count] { try file.write(record.encoded) }
            var isBeginning = true
            try await history.read(report) { record in
                if isBeginning { try file.write(DiffForm.inExport.banner) }
                isBeginning = record == .end
                try file.write(record.encoded(.inExport))
            }
            try file.complete()
        }
    }

    struct ExportDiff: AsyncParsableCommand, TargetArguments {
        static let configuration = CommandConfiguration(
            commandName: "export-diff", abstract: "Write the changes since a snapshot to a file.")
        @OptionGroup var target: SnapshotOptionsGroup
        @Argument(help: ArgumentHelp("A new file, or - for standard output.", valueName: "path-name"))
        var file: String?
        @Option(help: "The same.") var path: String?
        @Option(help: "The earlier snapshot. Default: none, which shows all data of the image.") var fromSnap: Name?
        @Flag(help: "Write changed objects as a whole.") var wholeObject = false
        @OptionGroup var progress: ProgressOptions
        @OptionGroup var clientOptions: ClientOptions
        var targets: [String] { get throws { [try target.specAndArgument(file).0.description] } }

        func run() async throws {
            let (spec, argument) = try target.specAndArgument(file)
            let path = try FileArgument.requirePath(argument, path)
            let (from, wholeObjects) = (fromSnap, wholeObject)
            // The diff records its end snapshot only if the user specified one.
            let isNamed = spec.snapshot != nil
            try await clientOptions.rbd { cluster in
                try await progress.runInterruptible("Exporting image") { report in
                    try await cluster.withConsistentView(spec) { spec, pool in
                        let (info, snapshot, first) = try await Images(pool: pool).diffEndpoints(spec, since: from)
                        let file = try OutputFile(path)
                        try file.write(DiffForm.alone.banner)
                        try await ImageHistory.read(
                            info, at: snapshot, named: isNamed, since: first, in: pool, wholeObjects: wholeObjects,
                            report
                        ) { try file.write($0.encoded(.alone)) }
                        try file.complete()
                    }
                }
            }
        }
    }
}

extension Cluster {
    /// Passes a consistent view of an image to `body`: the named snapshot, or a temporary one. Uses the image's current
    /// pool and name.
    func withConsistentView(_ spec: ImageSpec, _ body: (ImageSpec, RADOSPool) async throws -> Void) async throws {
        let (found, pool) = try await resolveImage(spec)
        guard found.snapshot == nil else { return try await body(found, pool) }
        try await Images.withConsistentView(found.image, in: pool, report: Notice.printMessage) { snapshot in
            var spec = found
            spec.snapshot = snapshot
            try await body(spec, pool)
        }
    }

    /// The spec and pool of the image that this name resolves to. During a migration, that can be another image.
    func resolveImage(_ spec: ImageSpec) async throws -> (ImageSpec, RADOSPool) {
        var found = spec
        let (pool, name) = try await AsyncImage.leading(to: spec.image, in: try await pool(spec.place))
        found.image = name
        return (found, pool)
    }
}

extension Images {
    /// Looks up the image, the end snapshot of a diff, and the earlier snapshot at which the diff starts.
    func diffEndpoints(
        _ spec: ImageSpec, since from: Name?
    ) async throws -> (ImageInfo, ImageSnapshot?, ImageSnapshot?) {
        let (info, snapshot) = try await info(spec.image, at: spec.snapshot)
        let first = try from.map { try find($0, info) }
        if let first, let snapshot, first.id >= snapshot.id {
            throw CommandError(
                errno: EINVAL,
                "snapshot '\(first.name)' is not older than '\(snapshot.name)': name the older with --from-snap")
        }
        return (info, snapshot, first)
    }
}
