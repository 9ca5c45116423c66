import ArgumentParser
import CommandSupport
import Glibc
import RADOS
import RBD
import Wire

extension RBDCommand {
    struct Import: AsyncParsableCommand, TargetArguments {
        static let configuration = CommandConfiguration(
            commandName: "import", abstract: "Create an image from a file.",
            discussion: "The image appears when it is complete. An export of format 2 is recognised by its beginning.")
        @Argument(help: ArgumentHelp("A file or device, or - for standard input.", valueName: "path-name"))
        var file: String?
        @Argument(
            help: ArgumentHelp(
                "The new image, as [pool/]image. Default: the file's name.", valueName: "dest-image-spec"))
        var spec: String?
        @Option(help: "The file or device.") var path: String?
        @OptionGroup var location: PoolAndImageOptions
        @OptionGroup var destination: DestinationOptions
        @OptionGroup var layout: LayoutOptions
        @OptionGroup var sparse: SparseOptions
        @Option(help: "1: the bytes of an image. 2: an image with its snapshots.") var exportFormat: ExportVersion?
        @Option(help: "The file's format, which is never guessed. qcow2 and vmdk are converted with QEMU's tools.")
        var fromFormat: ConvertedDisk.Format?
        @Option(
            help: ArgumentHelp(
                "A backing file, data file or extent that it may read; repeat it for more.", valueName: "path"))
        var withFile: [String] = []
        @OptionGroup var progress: ProgressOptions
        @OptionGroup var clientOptions: ClientOptions
        private var names: (path: String, image: ImageSpec) {
            get throws(CommandError) {
                // With --path, the only positional argument is the image.
                let arguments = path == nil ? [file, spec] : [path, file]
                guard let path = arguments[0], path.isEmpty == false, self.path == nil || spec == nil else {
                    throw CommandError(errno: EINVAL, "no file is named: give one, or - for standard input")
                }
                var target = destination
                target.destPool = target.destPool ?? location.pool
                target.destNamespace = target.destNamespace ?? location.namespace
                target.dest = target.dest ?? location.image
                if arguments[1] == nil, target.dest == nil {
                    target.dest = path.split(separator: "/").last.map(String.init)
                }
                return (path, try target.imageSpec(arguments[1]))
            }
        }
        var targets: [String] { get throws { [try names.image.description] } }
        private var conversion: ConvertedDisk.Format? { fromFormat == .raw ? nil : fromFormat }

        func validate() throws {
            if fromFormat != nil, exportFormat != nil {
                throw ValidationError("--from-format and --export-format conflict: give only one")
            }
            if conversion == nil, !withFile.isEmpty {
                throw ValidationError("--with-file is for qcow2 and vmdk: give --from-format")
            }
        }

        func run() async throws {
            let (path, spec) = try names
            let (request, grain, format) = (
                try layout.layout, try sparse.grain, fromFormat == nil ? exportFormat : .raw
            )
            let output = clientOptions.output
            try await clientOptions.rbd { cluster in
                try await progress.runInterruptible("Importing image") { report in
                    let pool = try await cluster.existingPool(spec.place)
                    let options = try request.options(like: CephSettings.current.layout)
                    if let conversion {
                        let source = try ConvertedDisk(path, as: conversion, allowing: withFile).open()
                        return try await RawImport.run(source, to: spec.image, pool, options, grain, report)
                    }
                    if NBDSource.isNBDURI(by: path) {
                        guard format != .complete else {
                            throw CommandError(
                                errno: EINVAL,
                                "\(path): an NBD server provides only raw data: leave out --export-format")
                        }
                        let source = try NBDSource(path)
                        return try await RawImport.run(source, to: spec.image, pool, options, grain, report)
                    }
                    let file = try InputFile(path)
                    let beginning = try file.peek()
                    switch format ?? ImageImport.detectFormat(beginning) {
                    case .raw:
                        try await RawImport.run(file, to: spec.image, pool, options, grain, report)
                        guard fromFormat == nil, let format = DiskFileFormat(beginning: beginning) else { return }
                        let advice =
                            [.qcow2, .vmdk].contains(format)
                            ? "`--from-format \(format)`" : "`qemu-img convert -f \(format) -O raw \(path) NEW`"
                        output.printMessage(
                            "\(path) is in \(format) format, and was imported into '\(spec)' unconverted: a "
                                + "virtual machine needs raw data, from \(advice)")
                    case .complete:
                        try await ImageImport.importHistory(file, to: spec.image, pool, request, grain, report)
                    }
                }
            }
        }
    }

    struct ImportDiff: AsyncParsableCommand, TargetArguments {
        static let configuration = CommandConfiguration(
            commandName: "import-diff", abstract: "Apply the changes in a file of `export-diff` to an image.",
            discussion: "If the command is interrupted, repeat it: the snapshot is taken at the end.")
        @Argument(help: ArgumentHelp("A file, or - for standard input.", valueName: "path-name"))
        var file: String?
        @Argument(help: ArgumentHelp("The image, as [pool/]image.", valueName: "image-spec")) var spec: String?
        @Option(help: "The file.") var path: String?
        @OptionGroup var location: PoolAndImageOptions
        @OptionGroup var sparse: SparseOptions
        @OptionGroup var progress: ProgressOptions
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions
        private var image: ImageSpec {
            get throws(CommandError) {
                let found = try ImageSpec(
                    spec: path == nil ? spec : file, pool: location.pool, namespace: location.namespace,
                    image: location.image)
                guard found.snapshot == nil else {
                    throw CommandError(errno: EINVAL, "'\(found)' names a snapshot: changes are made to an image")
                }
                return found
            }
        }
        var targets: [String] { get throws { [try image.description] } }
        func run() async throws {
            let path = try FileArgument.requirePath(path == nil ? file : nil, path)
            let spec = try image
            let grain = try sparse.grain
            try await clientOptions.rbd { cluster in
                let pool = try await cluster.pool(spec.place)
                let planner = ImagePlanner("rbd import-diff", Images(pool: pool), of: cluster)
                let info = try await planner.images.info(spec.image)
                let plan = try await planner.plan(overwriting: info, "what the diff overwrites or cuts off")
                try await planOptions.carryOut(plan, by: planner, output: clientOptions.output) {
                    try await progress.runInterruptible("Importing image diff") { report in
                        let file = try InputFile(path)
                        // If the file can be read twice, damage is found before anything has changed.
                        if file.size != nil { try DiffCheck.run(file) }
                        try await ImageImport.importDiff(file, to: info, pool, grain, report)
                    }
                }
            }
        }
    }

    struct MergeDiffs: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "merge-diff", abstract: "Merge two consecutive diffs into one. Needs no cluster.")
        @Argument(help: ArgumentHelp("The first, or - for standard input.", valueName: "diff1-path")) var first: String
        @Argument(help: ArgumentHelp("The second.", valueName: "diff2-path")) var second: String
        @Argument(help: ArgumentHelp("A new file, or - for standard output.", valueName: "path-name")) var file: String?
        @Option(help: "The same.") var path: String?
        @OptionGroup var progress: ProgressOptions
        /// Scripts pass the same options to every command.
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let (first, second, path) = (first, second, try FileArgument.requirePath(file, path))
            try await progress.runInterruptible("Merging image diff") { _ in
                try Self.merge(first, second, to: path)
            }
        }

        private static func merge(_ first: String, _ second: String, to path: String) throws {
            guard first != "-" || second != "-" else {
                throw CommandError(errno: EINVAL, "both diffs are '-': only one can come from standard input")
            }
            let (older, newer, file) = (try InputFile(first), try InputFile(second), try OutputFile(path))
            var merger = DiffMerger()
            try file.write(DiffForm.alone.banner)
            while true {
                try Task.checkCancellation()
                let step: DiffMerger.Step
                do throws(WireError) { step = try merger.next() } catch {
                    throw CommandError(errno: EINVAL, "\(first), \(second): \(error)")
                }
                switch step {
                case .record(let record): try file.write(record.encoded(.alone))
                case .needsFirst:
                    guard let piece = try older.next() else { throw ImageImport.truncationError(older) }
                    merger.appendFirst(piece)
                case .needsSecond:
                    guard let piece = try newer.next() else { throw ImageImport.truncationError(newer) }
                    merger.appendSecond(piece)
                case .ended: return try file.complete()
                }
            }
        }
    }
}
