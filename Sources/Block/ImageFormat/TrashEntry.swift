import Wire

/// An image's entry in the trash.
public struct TrashEntry: Hashable, Sendable, WireRecord {
    /// The image's name before it was moved to the trash.
    public var name: Name
    /// When the image was moved to the trash.
    public var deleted: Timestamp
    /// The image is not removed before this time, unless forced.
    public var keptUntil: Timestamp
    /// The reason, as RBD numbers it: 0 if a user moved it.
    private var source: UInt8 = 0
    /// A final entry stays in `removing`, although Ceph's `rbd` resets the state after a removal has failed.
    package var state = State.normal { didSet { if isFinal { state = .removing } } }
    /// True for a deleted parent that can never be restored, and so may lose the data that nobody reads.
    package private(set) var isFinal = false

    /// The operation in progress, as RBD numbers it.
    package enum State: UInt8, Sendable { case normal, moving, removing, restoring }

    /// Ceph's `rbd rm` moves an image to the trash before it removes it.
    private static let (migrationSource, removalSource, parentSource): (UInt8, UInt8, UInt8) = (2, 3, 4)

    /// True once some of the image's data may be gone.
    package var isBeingRemoved: Bool { state == .removing || source == Self.removalSource }
    /// True for the source of a migration by librbd.
    package var isOfMigration: Bool { source == Self.migrationSource }
    /// True for a deleted image that stays only until its last snapshot or clone is gone.
    package var isKeptForDependents: Bool { source == Self.parentSource }

    package init(name: Name, deleted: Timestamp, keptUntil: Timestamp, isKeptForDependents: Bool = false) {
        if isKeptForDependents { source = Self.parentSource }
        self.name = name
        self.deleted = deleted
        self.keptUntil = keptUntil
    }

    /// The same entry, marked as final. No client restores an image that is in the state `removing`.
    package var final: TrashEntry {
        precondition(isKeptForDependents, "a user's image in the trash must stay whole")
        var entry = self
        (entry.state, entry.isFinal) = (.removing, true)
        return entry
    }

    /// The entry in RBD's format. Only a final entry has version 3, whose last field Ceph's clients skip.
    public init(fields: inout Fields<Self>) throws(WireError) {
        let version = try fields.versioned("entry of the trash", supported: 3) { .skippable($0.isFinal ? 3 : 2) }
        source = try fields.next(\.source)
        name = try fields.next(\.name, atMost: FormatLimits.nameBytes)
        deleted = try fields.next(\.deleted)
        keptUntil = try fields.next(\.keptUntil)
        if version > 1 { state = try fields.next(\.state) { _ in "an unknown state of an entry of the trash" } }
        if version > 2, isKeptForDependents, state == .removing { isFinal = try fields.next(\.isFinal) }
    }
}
