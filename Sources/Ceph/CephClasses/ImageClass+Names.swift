import CephWire
import ImageFormat
import ObjectClass
import Protocol
import Storage
import Wire

/// The objects that map names to images: `rbd_id.NAME`, the directory, the trash, and the list of namespaces.
extension ImageClass {
    mutating func registerNames() {
        registerIDs()
        registerDirectory()
        registerDirectoryLists()
        registerNamespaces()
        registerTrash()
        registerUnsupportedMethods()
    }

    // MARK: rbd_id.NAME

    private mutating func registerIDs() {
        registerRead("get_id") { context, _ throws(ClassFailure) in
            let values = try context.omapValues([ImageNaming.claimedID, ImageNaming.creating, ImageNaming.renaming])
            // The name is still being claimed, or is only the old name of a renamed image.
            guard let id = values[ImageNaming.claimedID], values.count == 1 else { throw .errno(Errno.noEntry) }
            return ImageNaming.string(String(id))
        }
        registerWrite("set_id") { context, input throws(ClassFailure) in
            let id = try decodeInput(input) { r throws(WireError) in try r.readString(atMost: FormatLimits.idBytes) }
            guard !id.isEmpty else { throw .errno(Errno.invalid) }
            try context.perform(.assertExists)
            guard try context.omapValue(ImageNaming.claimedID) == nil else { throw .errno(Errno.exists) }
            try context.perform(.writeFull(data: ImageNaming.string(id)))
            try context.setOmap(ImageNaming.claimedID, Bytes(id))
            return .empty
        }
    }

    // MARK: The directory

    private static func decodeNameAndID(_ input: Bytes) throws(ClassFailure) -> (name: Name, id: String) {
        try decodeInput(input) { r throws(WireError) in
            (try r.readName(atMost: FormatLimits.nameBytes), try r.readString(atMost: FormatLimits.idBytes))
        }
    }

    private mutating func registerDirectory() {
        registerWrite("dir_add_image") { context, input throws(ClassFailure) in
            let (name, id) = try Self.decodeNameAndID(input)
            guard !name.isEmpty, !id.isEmpty else { throw .errno(Errno.invalid) }
            try context.perform(.create(exclusive: false))
            let keys = [ImageNaming.nameKey(name), ImageNaming.idKey(id), ImageNaming.closed]
            let values = try context.omapValues(keys)
            // The namespace is being removed.
            guard values[ImageNaming.closed] == nil else { throw .errno(Errno.busy) }
            guard values[keys[0]] == nil else { throw .errno(Errno.exists) }
            guard values[keys[1]] == nil else { throw .errno(Errno.badDescriptor) }
            try context.setOmap([
                KeyValue(keys[0], ImageNaming.string(id)), KeyValue(keys[1], ImageNaming.string(name)),
            ])
            return .empty
        }
        registerWrite("dir_remove_image") { context, input throws(ClassFailure) in
            let (name, id) = try Self.decodeNameAndID(input)
            try Self.requireDirectoryEntry(name, id, in: context)
            try context.removeOmapKeys([ImageNaming.nameKey(name), ImageNaming.idKey(id)])
            return .empty
        }
        registerWrite("dir_rename_image") { context, input throws(ClassFailure) in
            let (old, new, id) = try decodeInput(input) { r throws(WireError) in
                (
                    try r.readName(atMost: FormatLimits.nameBytes), try r.readName(atMost: FormatLimits.nameBytes),
                    try r.readString(atMost: FormatLimits.idBytes)
                )
            }
            guard !new.isEmpty else { throw .errno(Errno.invalid) }
            try Self.requireDirectoryEntry(old, id, in: context)
            guard try context.omapValue(ImageNaming.nameKey(new)) == nil else { throw .errno(Errno.exists) }
            try context.removeOmapKeys([ImageNaming.nameKey(old)])
            try context.setOmap([
                KeyValue(ImageNaming.nameKey(new), ImageNaming.string(id)),
                KeyValue(ImageNaming.idKey(id), ImageNaming.string(new)),
            ])
            return .empty
        }
    }

    /// ESTALE unless the directory has the image under this name.
    private static func requireDirectoryEntry(_ name: Name, _ id: String, in context: any ObjectContext)
        throws(ClassFailure)
    {
        let keys = [ImageNaming.nameKey(name), ImageNaming.idKey(id)]
        let values = try context.omapValues(keys)
        guard let foundID = values[keys[0]], let foundName = values[keys[1]] else { throw .errno(Errno.noEntry) }
        guard foundID == ImageNaming.string(id), foundName == ImageNaming.string(name) else {
            throw .errno(Errno.stale)
        }
    }

    private mutating func registerDirectoryLists() {
        registerRead("dir_list") { context, input throws(ClassFailure) in
            let (after, limit) = try decodeInput(input) { r throws(WireError) in
                (try r.readBytes(atMost: FormatLimits.nameBytes), try r.readU64())
            }
            let entries = try context.omapEntries(after: after, prefix: ImageNaming.nameKey(""), limit: limit)
            return .encoding { w in
                w.writeArray(entries) { w, entry in
                    w.writeBytes(entry.key)
                    // The value is already encoded as the client expects.
                    w.writeRaw(entry.value)
                }
            }
        }
        registerRead("dir_get_id") { context, input throws(ClassFailure) in
            let name = try decodeInput(input) { r throws(WireError) in try r.readName(atMost: FormatLimits.nameBytes) }
            guard let id = try context.omapValue(ImageNaming.nameKey(name)) else { throw .errno(Errno.noEntry) }
            return id
        }
        registerRead("dir_get_name") { context, input throws(ClassFailure) in
            let id = try decodeInput(input) { r throws(WireError) in try r.readString(atMost: FormatLimits.idBytes) }
            guard let name = try context.omapValue(ImageNaming.idKey(id)) else { throw .errno(Errno.noEntry) }
            return name
        }
    }

    // MARK: Namespaces

    /// Whether images can be added to the directory of a namespace.
    private enum DirectoryState: UInt8 { case ready, closed }

    private static func decodeDirectoryState(_ input: Bytes) throws(ClassFailure) -> DirectoryState {
        let raw = try decodeInput(input) { r throws(WireError) in try r.readU8() }
        guard let state = DirectoryState(rawValue: raw) else { throw .errno(Errno.invalid) }
        return state
    }

    private static func decodeNamespaceKey(_ input: Bytes) throws(ClassFailure) -> Bytes {
        let name = try decodeInput(input) { r throws(WireError) in try r.readName(atMost: FormatLimits.namespaceBytes) }
        guard !name.isEmpty else { throw .errno(Errno.invalid) }
        return ImageNaming.nameKey(name)
    }

    private mutating func registerNamespaces() {
        registerRead("namespace_list") { context, input throws(ClassFailure) in
            let (after, limit) = try decodeInput(input) { r throws(WireError) in
                (try r.readBytes(atMost: FormatLimits.namespaceBytes), try r.readU64())
            }
            let entries = try context.omapEntries(after: after, prefix: ImageNaming.nameKey(""), limit: limit)
            return .encoding { $0.writeArray(entries) { $0.writeBytes($1.key) } }
        }
        registerWrite("namespace_add") { context, input throws(ClassFailure) in
            let key = try Self.decodeNamespaceKey(input)
            try context.perform(.create(exclusive: false))
            guard try context.omapValue(key) == nil else { throw .errno(Errno.exists) }
            try context.setOmap(key, .empty)
            return .empty
        }
        registerWrite("namespace_remove") { context, input throws(ClassFailure) in
            let key = try Self.decodeNamespaceKey(input)
            guard try context.omapValue(key) != nil else { throw .errno(Errno.noEntry) }
            try context.removeOmapKeys([key])
            return .empty
        }
        registerRead("dir_state_assert") { context, input throws(ClassFailure) in
            let isClosed = try context.omapValue(ImageNaming.closed) != nil
            guard try Self.decodeDirectoryState(input) == (isClosed ? .closed : .ready) else {
                throw .errno(Errno.noEntry)
            }
            return .empty
        }
        registerWrite("dir_state_set") { context, input throws(ClassFailure) in
            switch try Self.decodeDirectoryState(input) {
            case .ready:
                try context.perform(.create(exclusive: false))
                try context.removeOmapKeys([ImageNaming.closed])
            case .closed:
                try context.perform(.assertExists)
                let images = try context.omapEntries(prefix: ImageNaming.nameKey(""), limit: 1)
                guard images.isEmpty else { throw .errno(Errno.busy) }
                try context.setOmap(ImageNaming.closed, Bytes("1"))
            }
            return .empty
        }
    }

    // MARK: The trash

    private mutating func registerTrash() {
        registerWrite("trash_add") { context, input throws(ClassFailure) in
            let (id, entry) = try decodeInput(input) { r throws(WireError) in
                (try r.readString(atMost: FormatLimits.idBytes), try r.readRaw(r.remaining))
            }
            guard let decoded = try? TrashEntry(decoding: entry) else { throw .errno(Errno.invalid) }
            // Refuse the first step of a librbd migration within the cluster.
            guard !decoded.isOfMigration else { throw .errno(Errno.notSupported) }
            try context.perform(.create(exclusive: false))
            guard try context.omapValue(ImageNaming.idKey(id)) == nil else { throw .errno(Errno.exists) }
            guard try context.omapValue(ImageNaming.groupedKey(id)) == nil else { throw .errno(Errno.tooManyLinks) }
            try context.setOmap(ImageNaming.idKey(id), entry.compacted())
            return .empty
        }
        registerWrite("trash_remove") { context, input throws(ClassFailure) in
            let id = try decodeInput(input) { r throws(WireError) in try r.readString(atMost: FormatLimits.idBytes) }
            guard try context.omapValue(ImageNaming.idKey(id)) != nil else { throw .errno(Errno.noEntry) }
            try context.removeOmapKeys([ImageNaming.idKey(id)])
            return .empty
        }
        registerRead("trash_get") { context, input throws(ClassFailure) in
            let id = try decodeInput(input) { r throws(WireError) in try r.readString(atMost: FormatLimits.idBytes) }
            guard let entry = try context.omapValue(ImageNaming.idKey(id)) else { throw .errno(Errno.noEntry) }
            return entry
        }
        registerRead("trash_list") { context, input throws(ClassFailure) in
            let (after, limit) = try decodeInput(input) { r throws(WireError) in
                (try r.readBytes(atMost: FormatLimits.idBytes), try r.readU64())
            }
            let entries = try context.omapEntries(after: after, prefix: ImageNaming.idKey(""), limit: limit)
            return .encoding { w in
                w.writeArray(entries) { w, entry in
                    w.writeBytes(entry.key)
                    w.writeRaw(entry.value)
                }
            }
        }
        registerWrite("trash_state_set") { context, input throws(ClassFailure) in
            let (id, new, expected) = try decodeInput(input) { r throws(WireError) in
                (try r.readString(atMost: FormatLimits.idBytes), try r.readU8(), try r.readU8())
            }
            guard let value = try context.omapValue(ImageNaming.idKey(id)) else { throw .errno(Errno.noEntry) }
            guard var entry = try? TrashEntry(decoding: value) else { throw .errno(Errno.inputOutput) }
            guard let state = TrashEntry.State(rawValue: new) else { throw .errno(Errno.invalid) }
            guard entry.state.rawValue == expected || entry.state == state else { throw .errno(Errno.stale) }
            entry.state = state
            try context.setOmap(ImageNaming.idKey(id), entry.encoded)
            return .empty
        }
    }

    // MARK: Unsupported features

    /// Mirroring and format 1 clones. Clients interpret ENOENT as "disabled".
    private mutating func registerUnsupportedMethods() {
        let absent = [
            "get_children", "mirror_mode_get", "mirror_uuid_get", "mirror_image_get", "mirror_peer_list",
            "mirror_image_remove",
        ]
        for method in absent { registerRead(method) { _, _ throws(ClassFailure) in throw .errno(Errno.noEntry) } }
    }
}
