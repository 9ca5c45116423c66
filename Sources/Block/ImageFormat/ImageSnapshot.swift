import Wire

/// A snapshot of an image.
public struct ImageSnapshot: Hashable, Sendable, WireRecord {
    /// The snapshot id, unique in the pool.
    public var id: SnapID
    public var name: Name
    /// The size of the image when the snapshot was made.
    public var size: ByteCount
    /// The creation time.
    public var created: Timestamp
    /// Whether the snapshot is protected against removal.
    public var isProtected = false
    /// True once removal has started, so that data may be missing.
    public var isBeingRemoved = false
    /// The image's parent when the snapshot was made.
    public package(set) var parent: ImageParent?
    /// The original name of a snapshot that was removed but is kept for its clones.
    public private(set) var formerName: Name?

    /// True if the snapshot was removed, but is kept for its clones.
    public var isHidden: Bool { formerName != nil }

    /// The prefix of the names of image snapshots that belong to a snapshot of a group.
    package static let groupPrefix = ".group."
    /// True if this is part of a group snapshot, and is removed with it.
    public var isOfGroup: Bool { Self.isOfGroup(name) }
    package static func isOfGroup(_ name: Name) -> Bool { name.utf8.starts(with: groupPrefix.utf8) }

    /// The services that keep snapshots, from which they compute the next difference.
    package enum Service: String, CaseIterable, Sendable { case backup, mirror }

    /// The name of a service's snapshot. The token has 32 hexadecimal digits.
    package static func name(for service: Service, token: String) -> Name { Name(".\(service.rawValue).\(token)") }

    /// The service whose snapshots have such names; nil for any other name.
    package static func service(named name: Name) -> Service? {
        guard name.utf8.count == 40, name.utf8.first == UInt8(ascii: "."), name.text.suffix(32).allSatisfy(\.isHexDigit)
        else { return nil }
        return Service.allCases.first { name.text.hasPrefix(".\($0.rawValue).") }
    }

    /// The service that keeps this snapshot. Users neither see it nor have to remove it.
    package var service: Service? { Self.service(named: name) }

    /// Frees the snapshot's name by replacing it with one that users cannot specify.
    package mutating func hide() {
        formerName = formerName ?? name
        name = Name("@" + ImageNaming.hexadecimal(id.rawValue))
    }

    private static let keptPrefix = "@undo."

    /// The entry of `nacre undo` for which this hidden snapshot is kept; nil for any other snapshot.
    package var undoID: String? { isKept ? String(name.text.dropFirst(Self.keptPrefix.count)) : nil }
    package var isKept: Bool { isHidden && name.utf8.starts(with: Self.keptPrefix.utf8) }

    /// Hides the snapshot for an entry of `nacre undo`. It then stays although it has no clones.
    package mutating func keep(for undoID: String) {
        hide()
        name = Name(Self.keptPrefix + undoID)
    }

    /// Gives a hidden snapshot its name back.
    package mutating func reveal() { (name, formerName) = (formerName ?? name, nil) }

    package init(id: SnapID, name: Name, size: ByteCount, created: Timestamp) {
        self.id = id
        self.name = name
        self.size = size
        self.created = created
    }

    /// The snapshot's entry in the header.
    public init(fields: inout Fields<Self>) throws(WireError) {
        // An entry without the new fields uses version 1, which earlier releases can read.
        let version = try fields.versioned("snapshot of an image", supported: 2) {
            .required($0.parent == nil && $0.formerName == nil ? 1 : 2)
        }
        let id = try fields.next(\.id)
        let name = try fields.next(\.name, atMost: FormatLimits.snapshotNameBytes)
        let size = try fields.next(\.size)
        try fields.require(
            id > .none && id <= .last && size <= FormatLimits.size.upperBound, "snapshot \(id) of \(size) bytes")
        self.init(id: id, name: name, size: size, created: try fields.next(\.created))
        isProtected = try fields.next(\.isProtected)
        isBeingRemoved = try fields.next(\.isBeingRemoved)
        guard version > 1 else { return }
        parent = try fields.next(\.parent)
        formerName = try fields.next(\.formerName, atMost: FormatLimits.snapshotNameBytes)
    }
}

// Former names, which programs may still use.
extension ImageSnapshot {
    @available(*, deprecated, renamed: "isHidden")
    public var isOutOfSight: Bool { isHidden }
}
