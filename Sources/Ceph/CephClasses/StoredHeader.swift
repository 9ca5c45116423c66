import CephWire
import ImageFormat
import ObjectClass
import Protocol
import Wire

/// The fields of an image header that the methods of the class `rbd` use.
struct StoredHeader {
    private let values: [Bytes: Bytes]

    private static let keys = [
        ImageNaming.size, ImageNaming.order, ImageNaming.features, ImageNaming.objectPrefix, ImageNaming.parent,
        ImageNaming.snapshotSequence, ImageNaming.move, ImageNaming.group, ImageNaming.removing, ImageNaming.trashed,
        ImageNaming.rollingBack, ImageNaming.hold, ImageNaming.changing, ImageNaming.owner, ImageNaming.mirror,
    ]

    /// ENOENT where there is no header.
    init(_ context: any ObjectContext) throws(ClassFailure) {
        values = try context.omapValues(Self.keys)
        guard values[ImageNaming.size] != nil else { throw .errno(Errno.noEntry) }
    }

    subscript(key: Bytes) -> Bytes? { values[key] }

    func requiredValue(_ key: Bytes) throws(ClassFailure) -> Bytes {
        guard let value = values[key] else { throw .errno(Errno.inputOutput) }
        return value
    }

    private func requiredNumber(_ key: Bytes) throws(ClassFailure) -> UInt64 {
        try decodeStored(try requiredValue(key)) { r throws(WireError) in try r.readU64() }
    }

    var size: ByteCount { get throws(ClassFailure) { ByteCount(try requiredNumber(ImageNaming.size)) } }
    var order: UInt8 {
        get throws(ClassFailure) {
            try decodeStored(try requiredValue(ImageNaming.order)) { r throws(WireError) in try r.readU8() }
        }
    }
    /// The stored feature bits.
    var features: UInt64 { get throws(ClassFailure) { try requiredNumber(ImageNaming.features) } }
    var snapshotSequence: SnapID {
        get throws(ClassFailure) { SnapID(try requiredNumber(ImageNaming.snapshotSequence)) }
    }
    /// True for a clone with block-level copy-up, whose objects get their own blocks one at a time.
    var hasOwnBlocks: Bool { get throws(ClassFailure) { try features & ImageFeature.ownBlocks != 0 } }
    var hasLock: Bool { get throws(ClassFailure) { try features & ImageFeature.withoutLock == 0 } }
    var flattensDeeply: Bool { get throws(ClassFailure) { try features & ImageFeature.deepFlatten.rawValue != 0 } }
    var isImporting: Bool { get throws(ClassFailure) { try features & ImageFeature.importing != 0 } }

    var parent: ImageParent? {
        get throws(ClassFailure) {
            guard let value = values[ImageNaming.parent] else { return nil }
            return try decodeStored(value) { r throws(WireError) in try ImageParent(from: &r) }
        }
    }

    // MARK: Features

    /// The derived features: whether the image is a clone, or has clones, removed snapshots or a group.
    func operationFeatures(_ context: any ObjectContext) throws(ClassFailure) -> UInt64 {
        var features: UInt64 = 0
        if try !context.omapEntries(prefix: ImageNaming.children(of: nil), limit: 1).isEmpty {
            features |= HeaderFeatures.hasClones
        }
        if values[ImageNaming.parent] != nil { features |= HeaderFeatures.isClone }
        if values[ImageNaming.group] != nil { features |= HeaderFeatures.isInGroup }
        for entry in try context.omapEntries(prefix: ImageNaming.snapshotPrefix) {
            let snapshot = try decodeStored(entry.value) { r throws(WireError) in
                try ImageSnapshot(decoding: try r.readRaw(r.remaining))
            }
            if snapshot.isHidden || snapshot.service != nil { features |= HeaderFeatures.hasRemovedSnapshots }
            // A flattened clone with older snapshots. This bit shows clients that the parent still lists it.
            if snapshot.parent != nil { features |= HeaderFeatures.isClone }
        }
        return features
    }

    /// The features reported to clients.
    func reportedFeatures(_ context: any ObjectContext) throws(ClassFailure) -> UInt64 {
        var stored = try features & ~ImageFeature.operations.rawValue
        // While Nacre moves an image, Ceph clients cannot find the data. Keep them out with a feature that they lack.
        if stored & ImageFeature.migrating.rawValue != 0 || values[ImageNaming.move] != nil {
            stored = stored & ~ImageFeature.migrating.rawValue | ImageFeature.ownBlocks
        }
        let operations = try operationFeatures(context) == 0 ? 0 : ImageFeature.operations.rawValue
        return ImageFeature.reported(for: stored) | operations
    }

    /// The features that a client must support to read the image. No Ceph client can read the destination of a migration,
    /// which does not have all its data yet.
    var neededToRead: UInt64 {
        get throws(ClassFailure) {
            guard let move = values[ImageNaming.move] else { return HeaderFeatures.neededToRead }
            let isOld = try decodeStored(move) { r throws(WireError) in
                try r.versioned("move of an image", supported: 1) { r, _ throws(WireError) in try r.readBool() }
            }
            return HeaderFeatures.neededToRead | (isOld ? 0 : ImageFeature.ownBlocks)
        }
    }

    // MARK: Policy

    /// Throws unless `ImagePolicy` allows the calling Ceph client this operation.
    func requireAllowed(_ operation: ImagePolicy.Operation, _ context: any ObjectContext) throws(ClassFailure) {
        var states = try states
        // A damaged owner record must not prevent the operations that do not depend on it.
        if operation == .changeHeader, try hasLock, let owner = try owner, owner.client != context.client {
            states.insert(.locked)
        }
        if let refusal = ImagePolicy.refusal(of: operation, by: .cephClient, in: states) { throw .errno(refusal.errno) }
    }

    private var states: Set<ImagePolicy.State> {
        get throws(ClassFailure) {
            func has(_ key: Bytes) -> Bool { values[key] != nil }
            let mirror = values[ImageNaming.mirror].flatMap { try? ImageMirror(decoding: $0) }
            // An unreadable mirror record does not prove that the image is the primary.
            let isUnreadable = mirror == nil && has(ImageNaming.mirror)
            var states: Set = [isUnreadable ? .secondary : ImagePolicy.State(mirror, for: .cephClient)]
            if try features & ImageFeature.witnessed != 0 { states.insert(.witnessed) }
            if try isImporting { states.insert(.importing) }
            if has(ImageNaming.removing) { states.insert(.removing) }
            if has(ImageNaming.rollingBack) { states.insert(.rollingBack) }
            if has(ImageNaming.group) { states.insert(.grouped) }
            // For Ceph's clients, the same rules apply to both images of a migration.
            if has(ImageNaming.move) { states.insert(.migrationSource) }
            if has(ImageNaming.trashed), has(ImageNaming.changing) { states.insert(.trashing) }
            if has(ImageNaming.hold) || has(ImageNaming.changing) { states.insert(.leased) }
            return states
        }
    }

    /// The client that may write to the image.
    var owner: ImageOwner? {
        get throws(ClassFailure) {
            guard let value = values[ImageNaming.owner] else { return nil }
            do throws(WireError) { return try ImageOwner(decoding: value) } catch { throw .errno(Errno.inputOutput) }
        }
    }
}

/// Sets of features, by RBD's bits.
enum HeaderFeatures {
    /// The features that new images can have.
    static let creatable = ImageFeature.bits(of: [.layering, .exclusiveLock, .deepFlatten, .striping, .dataPool])
    /// The features that a client must support to read the image. `witnessed` is included to keep Ceph's clients out,
    /// because they cannot query a witness.
    static let neededToRead =
        ImageFeature.bits(of: [.layering, .striping, .dataPool, .migrating]) | ImageFeature.witnessed
    /// The features that a client must support to write to the image.
    static let neededToWrite = UInt64(0xfff) | ImageFeature.ownBlocks | ImageFeature.witnessed | ImageFeature.attached

    /// The features that clients pick from their defaults when the user names none.
    static func offeredFeatures(at level: FormatLevel) -> UInt64 {
        let missing = level.supports(.optionalImageFeatures) ? 0 : ImageFeature.deepFlatten.rawValue
        return creatable & ~missing | ImageFeature.operations.rawValue
    }

    // The op feature bits, which detail the feature `operations`.
    static let hasClones: UInt64 = 1
    static let isClone: UInt64 = 2
    static let isInGroup: UInt64 = 4
    static let hasRemovedSnapshots: UInt64 = 8
}

extension ByteWriter {
    /// Encodes a parent as the methods of the class `rbd` return it; nil for an image without one.
    mutating func writeCephParent(_ parent: ImageParent?) {
        versioned(1) { w in
            w.writeI64(parent?.pool.rawValue ?? -1)
            w.writeName(parent?.namespace ?? "")
            w.writeString(parent?.id ?? "")
            w.writeU64((parent?.snap ?? .head).rawValue)
        }
    }
}
