import Wire

/// Where the parts of an image are stored: the names of objects and omap keys, as in RBD's format 2.
package enum ImageNaming {
    package static let idPrefix = "rbd_id."
    package static let directory = ObjectName("rbd_directory")

    package static func idObject(_ name: Name) -> ObjectName { ObjectName(idPrefix + name.text) }
    package static let headerPrefix = "rbd_header."
    package static func header(_ id: String) -> ObjectName { ObjectName(headerPrefix + id) }
    package static let dataMark = "rbd_data."
    /// The name prefix of an image's data objects. In a separate data pool, it includes the id of the header's pool.
    package static func dataPrefix(_ id: String, ofPool pool: PoolID? = nil) -> String {
        dataMark + (pool.map { "\($0.rawValue)." } ?? "") + id
    }
    /// Whether an object is a data object of an image.
    package static func isOfData(_ object: ObjectName) -> Bool { object.bytes.starts(with: dataMark.utf8) }

    /// Parses the name of a data object: the header's pool if that is a different one, the image id, and the object
    /// number. Nil for other objects.
    package static func image(ofData object: Bytes) -> (pool: PoolID?, id: String, number: UInt64)? {
        var parts = object.array.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        guard parts.count == 3 || parts.count == 4, parts[0].elementsEqual(dataMark.utf8.dropLast()),
            let number = UInt64(String(decoding: parts.removeLast(), as: UTF8.self), radix: 16),
            let id = String(validating: parts.removeLast(), as: UTF8.self), id.utf8.count <= FormatLimits.idBytes
        else { return nil }
        guard parts.count == 2 else { return (nil, id, number) }
        return Int64(String(decoding: parts[1], as: UTF8.self)).map { (PoolID($0), id, number) }
    }

    /// Directory key: maps a name to its id.
    package static func nameKey(_ name: Name) -> Bytes { Bytes("name_" + name.text) }
    /// Directory key: maps an id to its name.
    package static func idKey(_ id: String) -> Bytes { Bytes("id_" + id) }

    // The header's keys.
    package static let size = Bytes("size")
    package static let order = Bytes("order")
    /// Only for striped images.
    package static let stripeUnit = Bytes("stripe_unit")
    package static let stripeCount = Bytes("stripe_count")
    package static let objectPrefix = Bytes("object_prefix")
    /// Only for images that have their data in another pool.
    package static let dataPool = Bytes("data_pool_id")
    package static let features = Bytes("features")
    package static let snapshotSequence = Bytes("snap_seq")
    package static let created = Bytes("create_timestamp")
    package static let accessed = Bytes("access_timestamp")
    package static let modified = Bytes("modify_timestamp")

    /// The prefix of the keys of snapshots.
    package static let snapshotPrefix = Bytes("snapshot_")
    /// Header: a snapshot.
    package static func snapshotKey(_ snap: SnapID) -> Bytes { Bytes("snapshot_" + hexadecimal(snap.rawValue)) }

    // Keys that RBD does not have. It ignores unknown keys.

    /// Header: a removal has started, so the image cannot be opened any more.
    package static let removing = Bytes("nacre_removing")
    /// Header: the holder of the image's `ChangeLease`, as the client instance and the cookie of its watch.
    package static let changing = Bytes("nacre_resizing")
    /// Header: the image was shrunk, and some suspended clients might still need to be blocklisted.
    package static let shrinking = Bytes("nacre_shrinking")
    /// Header: the image is being rolled back to this snapshot, and cannot be opened during that.
    package static let rollingBack = Bytes("nacre_rolling_back")
    /// Header: a number that changes with every rollback, even a retried rollback. Absent if the image was never rolled
    /// back.
    package static let lastRollback = Bytes("nacre_last_rollback")
    /// Header: the ranges whose objects were given up (`LostRanges`).
    package static let lostRanges = Bytes("nacre_lost_ranges")
    /// Header: the owner of the image (`ImageOwner`).
    package static let owner = Bytes("nacre_owner")
    package static let displacedPrefix = Bytes("nacre_displaced_")
    /// The end of the key range of `displacedKey`.
    package static let displacedEnd = Bytes("nacre_displaced`")
    /// Header: clients with this identity have lost the image to its owner, and do not get it back by reconnecting. The
    /// value is the time when their last connection was lost, or 0 while they are connected.
    package static func displacedKey(_ seat: String) -> Bytes { Bytes("nacre_displaced_" + seat) }
    /// Header: the devices that have written to the image (`DeviceHistory`).
    package static let devices = Bytes("nacre_devices")
    /// Header: the last writer, if that is a device (`DeviceConnection`). Clients of Ceph leave it unchanged.
    package static let lastDevice = Bytes("nacre_last_device")
    /// Header: who may write (`ImageAttachments`).
    package static let attachments = Bytes("nacre_attachments")
    /// Header: which path of each NVMe host may write (`ActivePaths`).
    package static let activePaths = Bytes("nacre_active_paths")
    /// Header: the image is a new volume, which may be formatted. The value is the number of the attachment that
    /// formats it, or 0. Any other writer removes the key before its first write.
    package static let unformatted = Bytes("nacre_unformatted")
    /// Header: the image had the key `unformatted` when this snapshot was taken.
    package static func unformattedKey(_ snap: SnapID) -> Bytes {
        Bytes("nacre_unformatted_" + hexadecimal(snap.rawValue))
    }
    /// Header: all keys that are removed with a snapshot.
    package static func keys(ofSnapshot snap: SnapID) -> [Bytes] {
        [snapshotKey(snap), scheduledKey(snap), annotationKey(snap), unformattedKey(snap)]
    }
    package static let openHandlePrefix = Bytes("nacre_opener_")
    /// The end of the key range of `openHandleKey`.
    package static let openHandleEnd = Bytes("nacre_opener`")
    /// Header: the client that has opened the image under this watch (`OpenHandleRecord`). Exists until the client closes
    /// the image.
    package static func openHandleKey(_ cookie: UInt64) -> Bytes { Bytes("nacre_opener_" + hexadecimal(cookie)) }

    package static func hexadecimal(_ value: UInt64) -> String {
        let digits = String(value, radix: 16)
        return String(repeating: "0", count: 16 - digits.count) + digits
    }

    /// The notification to watchers of a header when it has changed. Clients reply with the same text once they have
    /// applied the change.
    package static let headerChanged = Bytes("header changed")
    /// The notification that asks clients that have the image open for their statistics. They reply with
    /// `ImageStatistics`.
    package static let statisticsWanted = Bytes("statistics")
    /// Asks clients for their slowest requests. Earlier releases reread the header instead.
    package static let slowRequestsWanted = Bytes("slow requests")

    /// Announces that the parent loses the data which the clone has replaced. Clients drop what they know of the
    /// clone's blocks, and reply with `headerChanged` when their earlier requests have ended.
    package static let parentLosesData = Bytes("parent loses data")

    /// Asks a Ceph client that owns the image to release it. Nacre clients reread the header.
    package static let imageWanted = Bytes("image wanted")
    /// The reply to `imageWanted` from a client that does not own the image. An owner that keeps the image replies with
    /// `headerChanged`.
    package static let imageNotOwned = Bytes("image not owned")
    /// Announces the end of a command for which Ceph clients have paused their writes.
    package static let imageFree = Bytes("image free")

    /// Header: the image is the source or the target of a migration (`ImageMove`).
    package static let move = Bytes("nacre_move")
    /// Header: the original identity of an image that was moved.
    package static let origin = Bytes("nacre_origin")
    /// Header: the lock of a Ceph client that owns the image, in the format of the class `lock`. It is valid only while
    /// that client is the owner.
    package static let lock = Bytes("nacre_lock")
    /// Header: the Ceph client that owned the image last, and has only paused (`ImageOwner`). It is valid while that
    /// client watches the header and the image has no other owner.
    package static let pausedOwner = Bytes("nacre_paused_owner")

    /// `rbd_id.NAME`: a copy of the id, because guards can compare only omap values.
    package static let claimedID = Bytes("id")
    /// `rbd_id.NAME`: exists while the image is being created.
    package static let creating = Bytes("nacre_creating")
    /// `rbd_id.NAME`: the image is getting or losing this name. The directory says which of its names is valid.
    package static let renaming = Bytes("nacre_moving")

    /// A string in the format of RBD's values: u32 length, then the bytes.
    package static func string(_ text: String) -> Bytes { .encoding { $0.writeString(text) } }
    package static func string(_ name: Name) -> Bytes { string(name.text) }

    package static func number(_ value: UInt64) -> Bytes { .encoding { $0.writeU64(value) } }

    // Names of objects and keys that belong to a pool.

    /// Images that were moved to the trash, by id.
    package static let trash = ObjectName("rbd_trash")
    /// Trash: the image with this id is in a group. Ceph's clients do not check the header before they trash an image.
    package static func groupedKey(_ id: String) -> Bytes { Bytes("nacre_grouped_" + id) }
    /// The snapshot schedules of a pool or namespace.
    package static let schedules = ObjectName("nacre_schedules")
    /// Settings of a pool.
    package static let poolSettings = ObjectName("rbd_info")
    /// The namespaces of a pool. This object is in the default namespace.
    package static let namespaces = ObjectName("rbd_namespace")
    /// Directory key: the namespace is being removed, so no more images can be added.
    package static let closed = Bytes("nacre_closed")

    /// The prefix of the keys of metadata, in headers and in `rbd_info`.
    package static let metadataPrefix = Bytes("metadata_")
    package static func metadataKey(_ key: String) -> Bytes { Bytes("metadata_" + key) }
    /// Header: how many snapshots the image may have.
    package static let snapshotLimit = Bytes("snap_limit")
    package static let scheduledPrefix = Bytes("nacre_scheduled_")
    /// Header of an image or group: the scheduled time of the snapshot with this id.
    package static func scheduledKey(_ id: String) -> Bytes { Bytes("nacre_scheduled_" + id) }
    package static func scheduledKey(_ snap: SnapID) -> Bytes { scheduledKey(hexadecimal(snap.rawValue)) }
    /// Header: a command is moving the image to the trash, so it cannot be opened. The key is valid only while that
    /// command is the holder in `changing`, because Ceph's `rbd` neither sets nor removes it. The next holder removes
    /// it.
    package static let trashed = Bytes("nacre_trashed")
    /// Header: the size that a deleted parent had before it was marked as final. Its size is 0 since.
    package static let formerSize = Bytes("nacre_deleted_size")
    /// Header: when a deleted parent must be searched for unreadable data again (`ReclaimRecord`).
    package static let reclaimed = Bytes("nacre_reclaimed")

    /// Header: the source of an image that librbd imports, as librbd encodes it.
    package static let migration = Bytes("migration")
    /// Header: the parents that a Ceph client has removed from the snapshots (`ImageSnapshot`s as they were).
    package static let detached = Bytes("nacre_detached")

    /// Header: the group that the image is in.
    package static let group = Bytes("group")
    /// Header: clients that have the image open start no changes while this exists.
    package static let hold = Bytes("nacre_hold")

    /// The name of the data object with this number: the prefix, a dot, sixteen hexadecimal digits.
    package static func dataObject(prefix: [UInt8], number: UInt64) -> ObjectName {
        let name = [UInt8](unsafeUninitializedCapacity: prefix.count + 17) { buffer, count in
            _ = buffer.initialize(from: prefix)
            buffer.initializeElement(at: prefix.count, to: UInt8(ascii: "."))
            for digit in 0..<16 {
                let value = UInt8(truncatingIfNeeded: number >> UInt64(60 - 4 * digit)) & 15
                buffer.initializeElement(
                    at: prefix.count + 1 + digit,
                    to: value < 10 ? UInt8(ascii: "0") + value : UInt8(ascii: "a") + value - 10)
            }
            count = prefix.count + 17
        }
        guard let object = ObjectName(name) else { preconditionFailure("data object name of \(name.count) bytes") }
        return object
    }

    /// The number of a data object of the image with this prefix; nil when the name is not one.
    package static func number(of object: ObjectName, prefix: [UInt8]) -> UInt64? {
        guard object.bytes.count == prefix.count + 17, object.bytes.starts(with: prefix),
            object.bytes[prefix.count] == UInt8(ascii: ".")
        else { return nil }
        // Without a string, which would allocate for each read of a parent.
        var number: UInt64 = 0
        for digit in object.bytes[(prefix.count + 1)...] {
            switch digit {
            case UInt8(ascii: "0")...UInt8(ascii: "9"): number = number << 4 | UInt64(digit - UInt8(ascii: "0"))
            case UInt8(ascii: "a")...UInt8(ascii: "f"): number = number << 4 | UInt64(digit - UInt8(ascii: "a") + 10)
            default: return nil
            }
        }
        return number
    }
}
