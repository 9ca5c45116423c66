import Protocol
import Storage
import Wire

/// The record of one thing that `nacre undo` can bring back. It is written before that thing is kept, and removed after
/// it is back or freed. So a record may be stale: `UndoIndex.entry` tells.
package struct UndoRecord: Hashable, Sendable {
    package enum Kind: UInt8, Sendable {
        case image
        /// An image that was removed from the trash.
        case trashedImage
        case snapshot, groupSnapshot
        /// The state before a rollback or a shrink.
        case rollback, groupRollback, shrink
    }

    /// For an image or a snapshot of a group, this is its own id.
    package let id: String
    package let kind: Kind
    /// The name that the image or the group had.
    package let name: Name
    /// The ids of the images.
    package let images: [String]
    package let created: Timestamp
    /// In seconds since 1970.
    package let expires: UInt64
    /// The name of the removed snapshot, or of the one to which the image was rolled back.
    package internal(set) var snapshot: Name = ""
    /// The id of the group of a removed snapshot.
    var group = ""
    /// The entry that the image had in the trash.
    var trashEntry: TrashEntry?
    /// True once some of an image's data may be gone.
    package internal(set) var isBeingFreed = false
    /// True if the record is not stored, but stands for an entry of the trash that a client of Ceph has made.
    var isInTrash = false
    /// True for such an entry whose image has snapshots of users. Without `undo_period`, its removal would have been
    /// refused, so only a person frees it.
    package internal(set) var isPermanent = false

    init(_ kind: Kind, id: String, name: Name, images: [String], created: Timestamp, expires: UInt64) {
        (self.kind, self.id, self.name, self.images) = (kind, id, name, images)
        (self.created, self.expires) = (created, expires)
    }

    var isExpiringTrash: Bool { isInTrash && !isPermanent }
    /// True if a whole image is kept. All other kinds keep hidden snapshots.
    package var keepsImage: Bool { kind == .image || kind == .trashedImage }
    /// True if undoing it rolls images back.
    package var keepsState: Bool { kind == .rollback || kind == .groupRollback || kind == .shrink }

    /// Records are in the object of the trash, but under keys that no client of the trash lists.
    static func key(_ id: String) -> Bytes { Bytes("nacre_undo_" + id) }
    var keyValue: KeyValue { KeyValue(Self.key(id), encoded) }

    package init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("entry of undo", supported: 1) { r, _ throws(WireError) in
            guard let kind = Kind(rawValue: try r.readU8()) else { throw WireError("an unknown kind of entry of undo") }
            var record = UndoRecord(
                kind, id: try r.readString(atMost: FormatLimits.idBytes),
                name: try r.readName(atMost: ImageLimits.nameBytes),
                images: try r.readArray(atMost: Int(ImageLimits.listing)) { r throws(WireError) in
                    try r.readString(atMost: FormatLimits.idBytes)
                }, created: try Timestamp(from: &r), expires: try r.readU64())
            record.snapshot = try r.readName(atMost: ImageLimits.snapshotNameBytes)
            record.group = try r.readString(atMost: FormatLimits.idBytes)
            record.trashEntry = try r.readOptional { r throws(WireError) in try TrashEntry(from: &r) }
            record.isBeingFreed = try r.readBool()
            return record
        }
    }

    package var encoded: Bytes {
        .encoding { writer in
            writer.versioned(1) { w in
                w.writeU8(kind.rawValue)
                w.writeString(id)
                w.writeName(name)
                w.writeArray(images) { $0.writeString($1) }
                created.encode(into: &w)
                w.writeU64(expires)
                w.writeName(snapshot)
                w.writeString(group)
                w.writeOptional(trashEntry) { $1.encode(into: &$0) }
                w.writeBool(isBeingFreed)
            }
        }
    }
}

/// A record, and what is kept for it now.
package struct UndoEntry: Sendable {
    package let record: UndoRecord
    /// The images of the record that still exist, under their present or last names.
    package let images: [ImageInfo]

    /// The hidden snapshots of the entry.
    package var snapshots: [(info: ImageInfo, snapshot: ImageSnapshot)] {
        images.compactMap { info in info.header.snapshots.first { $0.undoID == record.id }.map { (info, $0) } }
    }
}
