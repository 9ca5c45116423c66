import ArgumentParser
import CommandSupport
import Glibc
import RADOS
import RBD
import Wire

/// The image that a command operates on.
enum ImageSelector: CustomStringConvertible {
    case named(ImageSpec)
    /// An image chosen by id, which may be in the trash.
    case identified(TrashedImage)

    var poolSpec: PoolSpec {
        switch self {
        case .named(let spec): spec.place
        case .identified(let image): image.poolSpec
        }
    }

    /// The snapshot in the image's spec, if any.
    var snapshot: Name? { if case .named(let spec) = self { spec.snapshot } else { nil } }

    var description: String {
        switch self {
        case .named(let spec): spec.description
        case .identified(let image): image.description
        }
    }
}

/// The snapshot that a command operates on.
enum SnapshotSelector {
    case named(Name)
    /// A snapshot chosen by the id that `snap ls` shows.
    case numbered(UInt64)

    func find(in images: Images, _ info: ImageInfo) throws -> ImageSnapshot {
        switch self {
        case .named(let name): return try images.find(name, info)
        case .numbered(let number):
            guard let found = info.header.snapshots.first(where: { $0.id.rawValue == number }) else {
                throw CommandError(
                    errno: ENOENT,
                    "image '\(info.name)' has no snapshot with the number \(number): see 'snap ls --all'")
            }
            return found
        }
    }
}

extension Cluster {
    /// Looks up an image, and also returns the `Images` of its pool or namespace. Throws ENOENT if it does not exist.
    func find(_ image: ImageSelector) async throws -> (images: Images, info: ImageInfo) {
        let images = try await images(in: image.poolSpec)
        switch image {
        case .named(let spec): return (images, try await images.info(spec.image))
        case .identified(let known): return (images, try await images.info(ofID: known.id))
        }
    }
}

/// The options that select an image by name or by id.
struct ImageSelectorOptions: ParsableArguments, TargetArguments {
    @OptionGroup var target: ImageOptionsGroup
    @Option(help: "The image's id, also of one in the trash.") var imageId: String?

    var image: ImageSelector {
        get throws(CommandError) {
            guard let imageId else { return .named(try target.imageSpec) }
            let location = target.location
            guard target.spec == nil, location.image == nil else { throw .namedAndIdentified }
            return .identified(
                try TrashedImage(spec: nil, pool: location.pool, namespace: location.namespace, id: imageId))
        }
    }
    var targets: [String] { get throws { [try image.description] } }
}

/// The options that select a snapshot, whose image may be given by id.
struct SnapshotSelectorOptions: ParsableArguments, TargetArguments {
    @OptionGroup var target: SnapshotOptionsGroup
    @Option(help: "The image's id, also of one in the trash.") var imageId: String?

    /// Protects or unprotects the snapshot.
    func setProtected(_ isProtected: Bool, _ clientOptions: ClientOptions) async throws {
        let (image, snapshot) = try selectors()
        try await clientOptions.rbd { cluster in
            let (images, info) = try await cluster.find(image)
            try await images.protectSnapshot(try snapshot.find(in: images, info), of: info, isProtected)
        }
    }

    func selectors(number: UInt64? = nil) throws(CommandError) -> (ImageSelector, SnapshotSelector) {
        let image: ImageSelector
        var name = target.snap
        if let imageId {
            let location = target.location
            guard target.spec == nil, location.image == nil else { throw .namedAndIdentified }
            image = .identified(
                try TrashedImage(spec: nil, pool: location.pool, namespace: location.namespace, id: imageId))
        } else {
            let spec = try target.imageOrSnapshotSpec
            image = .named(spec)
            name = spec.snapshot
        }
        switch (name, number) {
        case (let name?, nil): return (image, .named(name))
        case (nil, let number?): return (image, .numbered(number))
        case (nil, nil): throw CommandError(errno: EINVAL, "no snapshot is named: give [pool/]image@snap")
        case (_?, _?): throw CommandError(errno: EINVAL, "the snapshot is named twice: give its name or --snap-id")
        }
    }
    var targets: [String] {
        get throws {
            let (image, snapshot) = try selectors()
            // If the image is named, its spec contains the snapshot, too.
            guard case .identified = image, case .named(let name) = snapshot else { return [image.description] }
            return ["\(image)@\(name)"]
        }
    }
}

extension CommandError {
    fileprivate static let namedAndIdentified = CommandError(
        errno: EINVAL, "the image is named twice: give [pool/]image or --image-id")
}
