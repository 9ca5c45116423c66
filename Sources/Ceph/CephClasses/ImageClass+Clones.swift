import CephWire
import ImageFormat
import ObjectClass
import Protocol
import Storage
import Wire

/// Clones: the parent record in a clone's header, the child records in a parent's header, and copy-up.
extension ImageClass {
    mutating func registerCloneMethods() {
        registerParentMethods()
        registerChildMethods()
        registerCopyUpMethods()
    }

    // MARK: In the clone

    private mutating func registerParentMethods() {
        registerWrite("parent_attach") { context, input throws(ClassFailure) in
            let (parent, isAgain) = try decodeInput(input) { r throws(WireError) in
                let place = try r.versioned("parent", supported: 1) { r, _ throws(WireError) in
                    (
                        PoolID(try r.readI64()), try r.readName(atMost: FormatLimits.namespaceBytes),
                        try r.readString(atMost: FormatLimits.idBytes), SnapID(try r.readU64())
                    )
                }
                let overlap = ByteCount(try r.readU64())
                let parent = ImageParent(
                    pool: place.0, namespace: place.1, id: place.2, snap: place.3, overlap: overlap)
                return (parent, try r.readU8() != 0)
            }
            guard !parent.id.isEmpty, parent.pool.rawValue >= 0, parent.snap > .none, parent.snap <= .last,
                parent.overlap > .zero
            else { throw .errno(Errno.invalid) }
            let header = try StoredHeader(context)
            if let known = try header.parent, !isAgain || !known.isSame(as: parent) { throw .errno(Errno.exists) }
            var reported = parent
            reported.overlap = min(parent.overlap, try header.size)
            let features = try header.features | ImageFeature.wholeObjectCloneBits
            try context.setOmap([
                KeyValue(ImageNaming.parent, reported.encoded),
                KeyValue(ImageNaming.features, ImageNaming.number(features)),
            ])
            try Self.reattachSnapshots(to: parent, context)
            return .empty
        }
        registerWrite("parent_detach") { context, _ throws(ClassFailure) in
            let header = try StoredHeader(context)
            guard try header.parent != nil else { throw .errno(Errno.noEntry) }
            try context.removeOmapKeys([ImageNaming.parent])
            let clone = ImageFeature.layering.rawValue | ImageFeature.operations.rawValue
            try context.setOmap(ImageNaming.features, ImageNaming.number(try header.features & ~clone))
            if try header.flattensDeeply { try Self.detachSnapshots(context) }
            return .empty
        }
        // The operation features are derived from the header, so nothing is stored.
        registerWrite("op_features_set") { context, input throws(ClassFailure) in
            _ = try decodeInput(input) { r throws(WireError) in (try r.readU64(), try r.readU64()) }
            _ = try StoredHeader(context)
            return .empty
        }
    }

    /// Removes the parent from all snapshots, and saves their previous state.
    private static func detachSnapshots(_ context: any ObjectContext) throws(ClassFailure) {
        let attached = try context.snapshots().filter { $0.parent != nil }
        guard !attached.isEmpty else { return }
        var entries = [
            KeyValue(ImageNaming.detached, .encoding { $0.writeArray(attached) { $0.writeBytes($1.encoded) } })
        ]
        for var snapshot in attached {
            snapshot.parent = nil
            entries.append(KeyValue(ImageNaming.snapshotKey(snapshot.id), snapshot.encoded))
        }
        try context.setOmap(entries)
    }

    /// A deep copy changes the overlap between two snapshots by detaching the parent and attaching it again. It has not
    /// flattened anything, so the earlier snapshots still need their parent.
    private static func reattachSnapshots(to parent: ImageParent, _ context: any ObjectContext) throws(ClassFailure) {
        guard let value = try context.omapValue(ImageNaming.detached) else { return }
        let detached = try decodeStored(value) { r throws(WireError) in
            try r.readArray(atMost: SnapLimits.contextSnaps) { r throws(WireError) in
                try ImageSnapshot(decoding: try r.readBytes(atMost: StorageLimits.omapValue))
            }
        }
        var entries: [KeyValue] = []
        for var snapshot in try context.snapshots() {
            guard let former = detached.first(where: { $0.id == snapshot.id })?.parent, former.isSame(as: parent)
            else { continue }
            snapshot.parent = former
            entries.append(KeyValue(ImageNaming.snapshotKey(snapshot.id), snapshot.encoded))
        }
        try context.setOmap(entries)
        try context.removeOmapKeys([ImageNaming.detached])
    }

    // MARK: In the parent

    static func decodeChild(_ input: Bytes) throws(ClassFailure) -> ImageChild {
        try decodeInput(input) { r throws(WireError) in
            let snap = SnapID(try r.readU64())
            return try r.versioned("child", supported: 2) { r, version throws(WireError) in
                let (pool, id) = (PoolID(try r.readI64()), try r.readString(atMost: FormatLimits.idBytes))
                let namespace = version > 1 ? try r.readName(atMost: FormatLimits.namespaceBytes) : ""
                return ImageChild(pool: pool, namespace: namespace, id: id, snap: snap)
            }
        }
    }

    private mutating func registerChildMethods() {
        registerWrite("child_attach") { context, input throws(ClassFailure) in
            let child = try Self.decodeChild(input), key = ImageNaming.childKey(child)
            let header = try StoredHeader(context)
            // Refuse a parent with `ownBlocks`: reads of its partly copied-up objects would fail later.
            guard try !header.hasOwnBlocks else { throw .errno(Errno.notSupported) }
            try header.requireAllowed(.clone, context)
            guard !child.id.isEmpty else { throw .errno(Errno.invalid) }
            let snapshot = try context.snapshot(child.snap)
            guard !snapshot.isBeingRemoved, !snapshot.isHidden else { throw .errno(Errno.noEntry) }
            guard try context.omapValue(key) == nil else { throw .errno(Errno.exists) }
            try context.setOmap([
                KeyValue(key, child.encoded),
                KeyValue(ImageNaming.childrenChanged, ImageNaming.number(context.wallNanoseconds)),
            ])
            return .empty
        }
        registerWrite("child_detach") { context, input throws(ClassFailure) in
            let key = ImageNaming.childKey(try Self.decodeChild(input))
            guard try context.omapValue(key) != nil else { throw .errno(Errno.noEntry) }
            try context.removeOmapKeys([key])
            return .empty
        }
        registerRead("children_list") { context, input throws(ClassFailure) in
            let entries = try context.omapEntries(prefix: ImageNaming.children(of: try Self.decodeSnapID(input)))
            guard !entries.isEmpty else { throw .errno(Errno.noEntry) }
            var children: [ImageChild] = []
            for entry in entries {
                do throws(WireError) { children.append(try ImageChild(decoding: entry.value)) } catch {
                    throw .errno(Errno.inputOutput)
                }
            }
            return .encoding { w in
                w.writeArray(children) { w, child in
                    w.versioned(2) { w in
                        w.writeI64(child.pool.rawValue)
                        w.writeString(child.id)
                        w.writeName(child.namespace)
                    }
                }
            }
        }
    }

    // MARK: Data

    /// The maximum number of extents in a copy-up, and the maximum that are written individually.
    private static let (maxCopiedExtents, maxWrittenExtents) = (65536, 256)

    /// Copy-up does nothing if the object exists already.
    private mutating func registerCopyUpMethods() {
        registerWrite("copyup") { context, input throws(ClassFailure) in
            if try context.status() == nil { try context.perform(.writeFull(data: input)) }
            return .empty
        }
        registerWrite("sparse_copyup") { context, input throws(ClassFailure) in
            if try context.status() != nil { return .empty }
            let (extents, data) = try decodeInput(input) { r throws(WireError) in
                let extents = try r.readArray(atMost: Self.maxCopiedExtents) { r throws(WireError) in
                    (offset: try r.readU64(), length: try r.readU64())
                }
                for extent in extents { try StorageLimits.check(offset: extent.offset, length: extent.length) }
                return (extents, try r.readBytes(atMost: StorageLimits.writeSize))
            }
            try context.perform(.create(exclusive: false))
            var pieces: [(offset: UInt64, data: Bytes)] = []
            var position = 0
            for extent in extents where extent.length > 0 {
                guard Int(extent.length) <= data.count - position else { throw .errno(Errno.invalid) }
                pieces.append((extent.offset, data[position..<position + Int(extent.length)]))
                position += Int(extent.length)
            }
            if pieces.count > Self.maxWrittenExtents { pieces = [Self.joinedWithZeros(pieces)] }
            for piece in pieces { try context.perform(.write(offset: piece.offset, data: piece.data)) }
            return .empty
        }
    }

    /// Joins many pieces into one. The gaps are filled with zeros, which the new object would read there anyway.
    private static func joinedWithZeros(_ pieces: [(offset: UInt64, data: Bytes)]) -> (offset: UInt64, data: Bytes) {
        let start = pieces.map(\.offset).min() ?? 0
        let end = pieces.map { $0.offset + UInt64($0.data.count) }.max() ?? start
        let data = Bytes(count: Int(end - start)) { all in
            all.initializeMemory(as: UInt8.self, repeating: 0)
            for piece in pieces {
                piece.data.withUnsafeBytes { bytes in
                    UnsafeMutableRawBufferPointer(rebasing: all[Int(piece.offset - start)...]).copyMemory(from: bytes)
                }
            }
        }
        return (start, data)
    }
}
