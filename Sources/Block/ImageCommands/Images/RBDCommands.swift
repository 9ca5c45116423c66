import ArgumentParser
import CommandSupport
import Glibc
import RADOS
import RBD
import Wire

struct RBDCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rbd", abstract: "Create, show, change and remove images.",
        discussion: "An image is named [pool/]image, a snapshot [pool/]image@snap; without a pool it is in `rbd`.",
        subcommands: [
            Create.self, List.self, Info.self, Status.self, Resize.self, Remove.self, SnapshotCommand.self,
            LockCommand.self, AttachmentCommand.self, DisconnectCommand.self, Pools.self, Clone.self, Children.self,
            Flatten.self, Export.self, Import.self, MoveInCommand.self,
            ExportDiff.self,
            ImportDiff.self, MergeDiffs.self, Copy.self, Deep.self, Usage.self, Diff.self, Sparsify.self, Bench.self,
            BenchWrite.self,
            Rename.self, Feature.self, ObjectMap.self, PersistentCache.self, MirrorCommand.self, Journal.self,
            Encryption.self,
            PerformanceCommand.self, TrashCommand.self,
            NamespaceCommand.self, MetadataCommand.self, ConfigCommand.self, Migration.self,
            ImageGroupCommand.self, Watch.self, DeviceCommand.self, MapCommand.self,
            UnmapCommand.self, ShowMappedCommand.self, ImageTaskCommand.self,
        ])
}

/// The pool and the name of an image, if its spec does not contain them.
struct PoolAndImageOptions: ParsableArguments {
    @Option(name: .shortAndLong, help: "The pool's name.") var pool: Name?
    @Option(help: "The namespace's name.") var namespace: Name?
    @Option(help: "The image's name.") var image: String?
}

/// The image that a command operates on, as a spec or as options.
struct ImageOptionsGroup: ParsableArguments, TargetArguments {
    @Argument(help: ArgumentHelp("The image, as [pool/]image.", valueName: "image-spec"))
    var spec: String?
    @OptionGroup var location: PoolAndImageOptions

    var imageSpec: ImageSpec {
        get throws(CommandError) {
            let spec = try ImageSpec(
                spec: spec, pool: location.pool, namespace: location.namespace, image: location.image)
            guard spec.snapshot == nil else {
                throw CommandError(errno: EINVAL, "'\(spec)' names a snapshot: this command needs an image")
            }
            return spec
        }
    }
    var targets: [String] { get throws { [try imageSpec.description] } }
}

extension RBDCommand {
    struct Create: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "create",
            abstract: "Create an image. It takes no space until it is written.")
        @OptionGroup var target: ImageOptionsGroup
        @Option(name: .shortAndLong, help: "Its size, with suffix M, G, T, P or E; MiB without one.")
        var size: String
        @Option(help: "The size of its objects, a power of two from 4K to 32M. Default: 4M.")
        var objectSize: String?
        @Option(help: "The same as a power of two, from 12 to 25.") var order: UInt8?
        @Option(help: "Its format: 2 is the only one.") var imageFormat: UInt8 = 2
        @Option(
            name: [.customLong("image-feature"), .customLong("image-features")],
            help: """
                Its features, of exclusive-lock and deep-flatten. Default: both. layering, striping, object-map and \
                fast-diff are accepted and change nothing.
                """)
        var features: [String] = []
        @Option(
            help: """
                The stripe unit: how many bytes in a row are in the same object, from 4K to the size of an object, \
                with suffix K or M.
                """)
        var stripeUnit: String?
        @Option(help: "The stripe count: over how many objects the data is striped.") var stripeCount: UInt64?
        @Option(help: "Store its data in this pool, and only its metadata in its own.") var dataPool: Name?
        @Flag(help: "Allocate all its space now, by writing zeros.") var thickProvision = false
        @OptionGroup var progress: ProgressOptions
        @Flag(help: "Let several clients write at once: leave out the feature exclusive-lock.") var imageShared = false
        @Flag(help: "For scripts written for Ceph: this is always the case.") var newFormat = false
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let spec = try target.imageSpec
            let image = try NewImage(
                size: size, objectSize: objectSize, order: order, format: imageFormat, features: features,
                stripeUnit: stripeUnit, stripeCount: stripeCount, dataPool: dataPool, isShared: imageShared)
            guard thickProvision else {
                return try await clientOptions.images(in: spec.place) {
                    try await $0.create(spec.image, size: image.size, options: image.options)
                }
            }
            try await clientOptions.rbd { cluster in
                try await progress.runInterruptible("Thick provisioning") { report in
                    let pool = try await cluster.existingPool(spec.place)
                    try await ImageImport.createAndFillImage(spec.image, pool, image.size, image.options) { creator in
                        try await Self.fillWithZeros(spec.image, pool, as: creator.actor, image.size.rawValue, report)
                    }
                }
            }
        }

        /// Fills the whole space of a new image with zeros.
        private static func fillWithZeros(
            _ name: Name, _ pool: RADOSPool, as actor: ImageActor, _ size: UInt64, _ report: Progress?
        ) async throws {
            try await AsyncImage.writing(to: name, in: pool, as: actor) { writer in
                let zeros = Bytes(repeating: 0, count: 4 << 20)
                for offset in stride(from: 0, to: size, by: zeros.count) {
                    let count = Int(min(UInt64(zeros.count), size - offset))
                    try await writer.write(offset: offset, zeros[0..<count])
                    report?(offset >> 10, size >> 10)
                }
            }
        }
    }

    struct Resize: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "resize", abstract: "Set an image's size.")
        @OptionGroup var target: ImageOptionsGroup
        @Option(name: .shortAndLong, help: "The new size, with suffix M, G, T, P or E; MiB without one.")
        var size: String
        @Flag(help: "Allow a smaller size, which cuts off the end of the data.") var allowShrink = false
        @OptionGroup var progress: ProgressOptions
        @OptionGroup var machine: MachineOptions
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let spec = try target.imageSpec
            // Errors that can be found without a cluster are reported before connecting.
            let size = try NewImage.size(size)
            try await clientOptions.rbd {
                try await $0.resize(
                    spec, to: size, allowShrink: allowShrink, in: machine.qmp, progress, planOptions,
                    clientOptions.output)
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rm", abstract: "Remove an image and its data.", aliases: ["remove"])
        @OptionGroup var target: ImageOptionsGroup
        @OptionGroup var progress: ProgressOptions
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            let spec = try target.imageSpec
            try await clientOptions.rbd { try await $0.remove(spec, progress, planOptions, clientOptions.output) }
        }
    }
}

extension Cluster {
    /// Resizes an image, and its devices on this host. Also resizes the disks of a virtual machine, if its QMP socket is given.
    func resize(
        _ spec: ImageSpec, to size: ByteCount, allowShrink: Bool, in machine: String?, _ progress: ProgressOptions,
        _ planOptions: PlanOptions, _ output: Output
    ) async throws {
        let devices = HostDevices()
        // Connects first: the image must not lose data if the virtual machine cannot be notified.
        let machine = try machine.map { try VirtualMachine($0) }
        let images = try await images(in: spec.place)
        let info = try await images.info(spec.image)
        let identity = try await ImageIdentity(info, of: images.poolID, in: self).description
        try machine?.requireDisk(devices.disk(identity))
        try ImageResize(of: spec.image, in: images.store, to: size, allowShrink: allowShrink).requireShrinkAllowed(info)
        let plan = try await ImagePlanner("rbd resize", images, of: self).plan(resizing: info, to: size)
        let shrinks = !plan.losses.isEmpty
        try await planOptions.carryOut(plan, in: shrinks ? self : nil, pool: spec.pool, output: output) {
            try await progress.run("Resizing image") {
                try await images.pinned(to: info).resize(spec.image, to: size, allowShrink: shrinks, progress: $0)
            }
        }
        guard !planOptions.dryRun else { return }
        try devices.propagateResize(identity, to: size.rawValue, in: machine)
        guard machine == nil, size != info.header.size,
            let names = await images.clientNames(of: info, where: { !$0.tracksSize })
        else { return }
        Notice.printMessage(
            "these NBD clients keep the old size until they connect again: \(names). For QEMU, repeat this with --qmp")
    }

    /// Removes an image and its data, or moves it to the trash if the settings require that.
    func remove(_ spec: ImageSpec, _ progress: ProgressOptions, _ planOptions: PlanOptions, _ output: Output)
        async throws
    {
        let planner = try await ImagePlanner("rbd rm", in: spec.place, of: self), images = planner.images
        var shared: [String: String] = [:]
        do { shared = try await self.images(in: PoolSpec(pool: spec.pool)).poolSettings() } catch let error as RBDError
        {
            // A key that is restricted to one namespace lacks this permission.
            guard [EPERM, EACCES].contains(error.errno) else { throw error }
        }
        for (name, value) in CephSettings.current.removal where shared[name] == nil {
            try ImageSetting.check(name, value)
            shared[name] = value
        }
        guard let time = try await images.trashTime(ofRemoved: spec.image, poolSettings: shared) else {
            let removal = try await planner.preview.removal(of: spec.image)
            return try await planOptions.carryOut(try await planner.plan(removal), by: planner, output: output) {
                try await progress.run("Removing image") {
                    try await images.pinned(spec.image, toID: removal.id).remove(spec.image, progress: $0)
                }
            }
        }
        let info = try await planner.preview.moveToTrash(of: spec.image)
        let plan = try await planner.plan(movingToTrash: info, keptUntil: time)
        try await planOptions.carryOut(plan, by: planner, output: output) {
            try await progress.run("Removing image") { _ in
                try await images.pinned(to: info).moveToTrash(spec.image, keptUntil: time)
            }
        }
    }
}
