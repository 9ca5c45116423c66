import Wire

/// An image's mirror record, which is stored in its header.
package struct ImageMirror: Hashable, Sendable, WireRecord {
    package enum Role: UInt8, Sendable {
        /// Clients write to the image, and the other site copies it.
        case primary = 1
        /// Nobody writes, and either site may be promoted.
        case demoted
        /// The image is a copy, which only the mirror writes.
        case secondary
        /// A copy that is being promoted by force.
        case takingOver
        /// The other site has become the primary, and lacks writes that this image has.
        case split
    }

    /// Which snapshot a copy's data matches. Snapshots are identified across sites by their creation time.
    package enum Content: Hashable, Sendable {
        case unknown
        /// The data matches this snapshot; nil for a new image.
        case equal(Timestamp?)
        /// Some of the difference between two snapshots has been copied.
        case between(Timestamp?, Timestamp)
    }

    /// The id that both sites know the image by.
    package var globalID: UniqueID
    package var role: Role
    /// See `SiteTerm`. A copy has the term of its source.
    package var term: UInt64
    /// The generation of the `WitnessSetting` that all writers of the primary have applied; 0 for none.
    package var witness: UInt64 = 0
    /// The snapshot that a promotion uses. For a copy, this is the newest complete snapshot. For a demoted image, it is
    /// the final snapshot.
    package var base: Name?
    /// The only job that may write to a copy; 0 for none.
    package var worker: UInt64 = 0
    package var content = Content.unknown

    package init(globalID: UniqueID, role: Role, term: UInt64) {
        (self.globalID, self.role, self.term) = (globalID, role, term)
    }

    /// True if the image itself may contain a partly applied diff, so that only its snapshots can be read.
    package var isCopy: Bool { role == .secondary || role == .takingOver }

    package init(fields: inout Fields<Self>) throws(WireError) {
        try fields.versioned("mirror of an image")
        globalID = try fields.next(\.globalID)
        role = try fields.next(\.role) { "role \($0) in a mirror" }
        term = try fields.next(\.term)
        witness = try fields.next(\.witness)
        base = try fields.next(\.base, atMost: FormatLimits.snapshotNameBytes)
        worker = try fields.next(\.worker)
        content = try fields.next(\.content)
    }
}

extension ImageMirror.Content: WireValue {
    package init(from reader: inout ByteReader) throws(WireError) {
        switch try reader.readU8() {
        case 0: self = .unknown
        case 1: self = .equal(try Timestamp?(from: &reader))
        case 2: self = .between(try Timestamp?(from: &reader), try Timestamp(from: &reader))
        case let other: throw WireError("content \(other) of a copy")
        }
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .unknown: writer.writeU8(0)
        case .equal(let snapshot):
            writer.writeU8(1)
            snapshot.encode(into: &writer)
        case .between(let from, let to):
            writer.writeU8(2)
            from.encode(into: &writer)
            to.encode(into: &writer)
        }
    }
}

extension ImageNaming {
    /// Header: the image's `ImageMirror`.
    package static let mirror = Bytes("nacre_mirror")
    /// Header: the checkpoint offset of the diff that a copy is receiving.
    package static let mirrorOffset = Bytes("nacre_mirror_offset")
    /// The mirrored images, the schedules and the services of a pool or namespace.
    package static let mirrorDirectory = ObjectName("nacre_mirror")
    /// In `mirrorDirectory`: the last time that a service confirmed that the other site had not taken over any image
    /// here. In seconds since 1970.
    package static let mirrorPresence = Bytes("present")

    /// Header: a service's annotation of a snapshot. It is removed with the snapshot.
    package static func annotationKey(_ snap: SnapID) -> Bytes { Bytes("nacre_note_" + hexadecimal(snap.rawValue)) }
}
