import Protocol
import Wire

/// The snapshot that an image was cloned from, and the range that the image inherits from it. Stored as in RBD's
/// headers.
public struct ImageParent: Hashable, Sendable, WireRecord {
    /// The parent's pool and namespace.
    public var pool: PoolID
    public var namespace: Name
    /// The parent's id.
    public var id: String
    /// The parent's snapshot.
    public var snap: SnapID
    /// Below this offset, the image reads from its parent wherever it has no data of its own.
    public var overlap: ByteCount

    package init(pool: PoolID, namespace: Name, id: String, snap: SnapID, overlap: ByteCount) {
        (self.pool, self.namespace, self.id, self.snap, self.overlap) = (pool, namespace, id, snap, overlap)
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        let version = try fields.versioned("parent of an image", supported: 2) { _ in .required(2) }
        pool = try fields.next(\.pool)
        namespace = version > 1 ? try fields.next(\.namespace, atMost: FormatLimits.namespaceBytes) : ""
        id = try fields.next(\.id, atMost: 64)
        snap = try fields.next(\.snap)
        overlap = version > 1 ? try fields.derived(ByteCount?.self) { $0.overlap } ?? .zero : try fields.next(\.overlap)
        try fields.require(
            !id.isEmpty && snap > .none && snap <= .last && overlap <= FormatLimits.size.upperBound,
            "\(overlap) bytes of snapshot \(snap) of image '\(id)' cannot be a parent")
    }

    /// True if both refer to the same snapshot, regardless of the overlap.
    package func isSame(as other: ImageParent) -> Bool {
        pool == other.pool && namespace == other.namespace && id == other.id && snap == other.snap
    }

    /// The parent with its overlap reduced for an image of `size` bytes. Truncated data never comes back. The overlap
    /// is rounded up to a block, so that no block is only partly the parent's.
    package func truncated(to size: ByteCount) -> ImageParent {
        var truncated = self
        let block = OwnBlocks.block
        truncated.overlap = min(overlap, ByteCount((size.rawValue + block - 1) / block * block))
        return truncated
    }
}

extension ImageNaming {
    /// Header: the parent.
    package static let parent = Bytes("parent")

    // Keys that RBD does not have.

    /// Header: the image has been flattened, but some clients that have it open may not know yet. The value is the
    /// former parent overlap.
    package static let flattened = Bytes("nacre_flattened")
    /// Header: a number that changes with each child that is added.
    package static let childrenChanged = Bytes("nacre_children")

    private static func childPrefix(_ snap: SnapID?) -> String {
        "nacre_child_" + (snap.map { hexadecimal($0.rawValue) + "_" } ?? "")
    }
    /// The key prefix of a snapshot's children, or of all children.
    package static func children(of snap: SnapID?) -> Bytes { Bytes(childPrefix(snap)) }
    /// Header: a clone of a snapshot.
    package static func childKey(_ child: ImageChild) -> Bytes {
        let pool = hexadecimal(UInt64(bitPattern: child.pool.rawValue))
        return Bytes(childPrefix(child.snap) + "\(pool)_\(child.id)_\(child.namespace)")
    }
}
