import CephWire
import ImageFormat
import ObjectClass
import Protocol
import Storage
import Wire

/// Image headers, `rbd_header.ID`. Fields that Ceph's clients expect but that are not stored are derived.
extension ImageClass {
    mutating func registerHeaders() {
        registerCreation()
        registerSizes()
        registerFeatures()
        registerFields()
        registerMetadata()
    }

    // MARK: Creation

    private mutating func registerCreation() {
        registerWrite("create") { context, input throws(ClassFailure) in
            let (size, order, features, prefix, pool) = try decodeInput(input) { r throws(WireError) in
                let (size, order, features) = (try r.readU64(), try r.readU8(), try r.readU64())
                let prefix = try r.readString(atMost: FormatLimits.prefixBytes)
                return (size, order, features, prefix, try r.remaining > 0 ? r.readI64() : -1)
            }
            let refused = features & ~(HeaderFeatures.creatable | ImageFeature.acceptedButIgnored)
            guard refused == 0 else { throw .errno(Errno.notImplemented) }
            guard FormatLimits.order.contains(order), FormatLimits.size.contains(ByteCount(size)), !prefix.isEmpty
            else {
                throw .errno(Errno.invalid)
            }
            try context.perform(.create(exclusive: false))
            guard try context.omapValue(ImageNaming.size) == nil else { throw .errno(Errno.exists) }
            let now = context.timestamp
            // The striping feature is set later, together with the striping parameters.
            let bits = features & ImageFeature.dataPool.rawValue | ImageFeature.stored(for: features, at: context.level)
            var entries = [
                KeyValue(ImageNaming.size, ImageNaming.number(size)),
                KeyValue(ImageNaming.order, .encoding { $0.writeU8(order) }),
                KeyValue(ImageNaming.objectPrefix, ImageNaming.string(prefix)),
                KeyValue(ImageNaming.features, ImageNaming.number(bits)),
                KeyValue(ImageNaming.snapshotSequence, ImageNaming.number(0)),
                KeyValue(ImageNaming.created, now), KeyValue(ImageNaming.accessed, now),
                KeyValue(ImageNaming.modified, now),
            ]
            guard (features & ImageFeature.dataPool.rawValue != 0) == (pool >= 0) else { throw .errno(Errno.invalid) }
            if pool >= 0 { entries.append(KeyValue(ImageNaming.dataPool, .encoding { $0.writeI64(pool) })) }
            try context.setOmap(entries)
            return .empty
        }
        // A client that asks for an object map creates it with the image. Images have no object map here, so this does
        // nothing.
        registerWrite("object_map_resize") { _, _ in .empty }
        registerWrite("set_stripe_unit_count") { context, input throws(ClassFailure) in
            let (unit, count) = try decodeInput(input) { r throws(WireError) in (try r.readU64(), try r.readU64()) }
            let header = try StoredHeader(context)
            let size = UInt64(1) << UInt64(try header.order)
            guard unit >= FormatLimits.stripeUnit, unit <= size, size % unit == 0,
                FormatLimits.stripeCount.contains(count)
            else { throw .errno(Errno.invalid) }
            try context.setOmap([
                KeyValue(ImageNaming.stripeUnit, ImageNaming.number(unit)),
                KeyValue(ImageNaming.stripeCount, ImageNaming.number(count)),
                KeyValue(
                    ImageNaming.features, ImageNaming.number(try header.features | ImageFeature.striping.rawValue)),
            ])
            return .empty
        }
    }

    // MARK: Sizes

    private mutating func registerSizes() {
        registerRead("get_size") { context, input throws(ClassFailure) in
            let snap = try Self.decodeSnapID(input), header = try StoredHeader(context)
            let size = try snap == .head ? header.size : context.snapshot(snap).size
            let order = try header.order
            return .encoding(capacity: 9) { w in
                w.writeU8(order)
                w.writeU64(size.rawValue)
            }
        }
        registerWrite("set_size") { context, input throws(ClassFailure) in
            let size = ByteCount(try decodeInput(input) { r throws(WireError) in try r.readU64() })
            guard FormatLimits.size.contains(size) else { throw .errno(Errno.invalid) }
            let header = try StoredHeader(context)
            try header.requireAllowed(.changeHeader, context)
            // Refuse to grow after an interrupted shrink: that would expose the data left beyond the end.
            let (before, isDisconnected) = (try header.size, try context.omapValue(ImageNaming.shrinking) != nil)
            guard size <= before || !isDisconnected else { throw .errno(Errno.busy) }
            var entries = [KeyValue(ImageNaming.size, ImageNaming.number(size.rawValue))]
            if var parent = try header.parent, size < parent.overlap {
                // The overlap shrinks permanently.
                if try header.hasOwnBlocks { parent = parent.truncated(to: size) } else { parent.overlap = size }
                entries.append(KeyValue(ImageNaming.parent, parent.encoded))
            }
            try context.setOmap(entries)
            return .empty
        }
    }

    // MARK: Features

    private mutating func registerFeatures() {
        registerRead("get_all_features") { context, _ in
            ImageNaming.number(HeaderFeatures.offeredFeatures(at: context.level))
        }
        registerRead("get_features") { context, input throws(ClassFailure) in
            let (_, isReadOnly) = try decodeInput(input) { r throws(WireError) in
                (try r.readU64(), try r.remaining > 0 ? r.readU8() != 0 : false)
            }
            let header = try StoredHeader(context)
            try header.requireAllowed(.lookUp, context)
            let features = try header.reportedFeatures(context)
            let needed = isReadOnly ? try header.neededToRead : HeaderFeatures.neededToWrite
            return .encoding(capacity: 16) { w in
                w.writeU64(features)
                w.writeU64(features & needed)
            }
        }
        registerWrite("set_features") { context, input throws(ClassFailure) in
            let (value, mask) = try decodeInput(input) { r throws(WireError) in (try r.readU64(), try r.readU64()) }
            let header = try StoredHeader(context)
            let changed = try (value ^ header.reportedFeatures(context)) & mask
            let (lock, deep) = (ImageFeature.exclusiveLock.rawValue, ImageFeature.deepFlatten.rawValue)
            guard changed != 0 else { return .empty }
            // Refuse to enable `deep-flatten`, because existing snapshots might lack their parent's data.
            guard changed & value & deep == 0 else { throw .errno(Errno.invalid) }
            guard changed & ~(lock | deep) == 0, context.level.supports(.optionalImageFeatures),
                try !header.hasOwnBlocks
            else {
                throw .errno(Errno.notSupported)
            }
            var features = try header.features & ~(changed & deep)
            if changed & lock != 0 {
                try header.requireAllowed(.changeHeader, context)
                try value & lock == 0 ? ImageLock.disable(in: context) : ImageLock.enable(in: context)
                features ^= ImageFeature.withoutLock
            }
            try context.setOmap(ImageNaming.features, ImageNaming.number(features))
            return .empty
        }
        registerRead("op_features_get") { context, _ throws(ClassFailure) in
            ImageNaming.number(try StoredHeader(context).operationFeatures(context))
        }
        // The flags concern object maps, which do not exist here.
        registerRead("get_flags") { context, input throws(ClassFailure) in
            _ = try StoredHeader(context)
            let snap = try Self.decodeSnapID(input)
            if snap != .head { _ = try context.snapshot(snap) }
            return ImageNaming.number(0)
        }
        registerRead("get_stripe_unit_count") { context, _ throws(ClassFailure) in
            let values = try context.omapValues([ImageNaming.stripeUnit, ImageNaming.stripeCount])
            guard let unit = values[ImageNaming.stripeUnit], let count = values[ImageNaming.stripeCount] else {
                throw .errno(Errno.notExecutable)
            }
            return Bytes(unit.array + count.array)
        }
    }

    // MARK: Single fields

    private mutating func registerFields() {
        registerRead("get_object_prefix") { context, _ throws(ClassFailure) in
            try StoredHeader(context).requiredValue(ImageNaming.objectPrefix)
        }
        registerRead("get_data_pool") { context, _ throws(ClassFailure) in
            _ = try StoredHeader(context)
            return try context.omapValue(ImageNaming.dataPool) ?? .encoding { $0.writeI64(-1) }
        }
        let times = [
            ("create", ImageNaming.created), ("access", ImageNaming.accessed), ("modify", ImageNaming.modified),
        ]
        for (name, key) in times {
            registerRead("get_\(name)_timestamp") { context, _ throws(ClassFailure) in
                _ = try StoredHeader(context)
                return try context.omapValue(key) ?? Bytes(repeating: 0, count: 8)
            }
            if name == "create" { continue }
            registerWrite("set_\(name)_timestamp") { context, _ throws(ClassFailure) in
                _ = try StoredHeader(context)
                try context.setOmap(key, context.timestamp)
                return .empty
            }
        }
        registerRead("parent_get") { context, _ throws(ClassFailure) in
            var parent = try StoredHeader(context).parent
            // After a flatten, older snapshots still have the parent.
            if parent == nil { parent = try context.snapshots().lazy.compactMap(\.parent).first }
            return .encoding { w in
                w.writeCephParent(parent)
            }
        }
        registerRead("parent_overlap_get") { context, input throws(ClassFailure) in
            let snap = try Self.decodeSnapID(input), header = try StoredHeader(context)
            let parent = try snap == .head ? header.parent : context.snapshot(snap).parent
            return .encoding(capacity: 9) { w in w.writeOptional(parent) { $0.writeU64($1.overlap.rawValue) } }
        }
        registerRead("image_group_get") { context, _ throws(ClassFailure) in
            _ = try StoredHeader(context)
            var (id, pool) = ("", Int64(-1))
            if let group = try context.omapValue(ImageNaming.group) {
                (id, pool) = try decodeStored(group) { r throws(WireError) in
                    try r.versioned("group of an image", supported: 1) { r, _ throws(WireError) in
                        (try r.readString(atMost: FormatLimits.idBytes), try r.readI64())
                    }
                }
            }
            return .encoding { w in
                w.versioned(1) { w in
                    w.writeI64(pool)
                    w.writeString(id)
                }
            }
        }
    }

    // MARK: Metadata

    private mutating func registerMetadata() {
        registerRead("metadata_list") { context, input throws(ClassFailure) in
            let (after, limit) = try decodeInput(input) { r throws(WireError) in
                (try r.readBytes(atMost: StorageLimits.omapKey), try r.readU64())
            }
            let entries = try context.omapEntries(after: after, prefix: ImageNaming.metadataPrefix, limit: limit)
            return .encoding { $0.writeArray(entries) { $1.encode(into: &$0) } }
        }
        registerRead("metadata_get") { context, input throws(ClassFailure) in
            guard let value = try context.omapValue(try Self.decodeMetadataKey(input)) else {
                throw .errno(Errno.noEntry)
            }
            return .encoding { $0.writeBytes(value) }
        }
        registerWrite("metadata_set") { context, input throws(ClassFailure) in
            let entries = try decodeInput(input) { r throws(WireError) in
                try r.readArray(atMost: 4096) { r throws(WireError) in
                    KeyValue(
                        ImageNaming.metadataKey(try r.readString(atMost: FormatLimits.metadataKeyBytes)),
                        try r.readBytes(atMost: FormatLimits.metadataValueBytes))
                }
            }
            try context.setOmap(entries)
            return .empty
        }
        registerWrite("metadata_remove") { context, input throws(ClassFailure) in
            try context.removeOmapKeys([try Self.decodeMetadataKey(input)])
            return .empty
        }
    }

    private static func decodeMetadataKey(_ input: Bytes) throws(ClassFailure) -> Bytes {
        ImageNaming.metadataKey(
            try decodeInput(input) { r throws(WireError) in try r.readString(atMost: FormatLimits.metadataKeyBytes) })
    }

    /// Decodes a method's snapshot argument.
    static func decodeSnapID(_ input: Bytes) throws(ClassFailure) -> SnapID {
        try decodeInput(input) { r throws(WireError) in SnapID(try r.readU64()) }
    }
}

extension ObjectContext {
    /// The current time, encoded as in headers.
    var timestamp: Bytes { .encoding(capacity: 8) { $0.writeCephTime(wallNanoseconds) } }

    /// A snapshot of the image; ENOENT where there is none.
    func snapshot(_ id: SnapID) throws(ClassFailure) -> ImageSnapshot {
        guard let value = try omapValue(ImageNaming.snapshotKey(id)) else { throw .errno(Errno.noEntry) }
        do throws(WireError) { return try ImageSnapshot(decoding: value) } catch { throw .errno(Errno.inputOutput) }
    }
}
