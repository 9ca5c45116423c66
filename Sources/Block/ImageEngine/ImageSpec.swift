import RADOS
import Wire

/// The name of an image, or of a snapshot of one, as people write it: `[pool/[namespace/]]image[@snap]`.
public struct ImageSpec: Hashable, Sendable, CustomStringConvertible {
    /// The pool, and the namespace in it.
    public var place: PoolSpec
    /// The image's name.
    public var image: Name
    /// The snapshot's name; nil for the image as it is.
    public var snapshot: Name?

    /// The pool's name.
    public var pool: Name { place.pool }

    /// The default pool.
    public static let defaultPool: Name = "rbd"

    /// The image of a pool, or a snapshot of it; the names are checked.
    public init(pool: Name, image: Name, snapshot: Name? = nil) throws(RBDError) {
        try self.init(in: PoolSpec(pool: pool), image: image, snapshot: snapshot)
    }

    /// The image of a pool or namespace, or a snapshot of it; the names are checked.
    public init(in place: PoolSpec, image: Name, snapshot: Name? = nil) throws(RBDError) {
        try place.check()
        try Self.checkName(image)
        if let snapshot { try Self.checkSnapshotName(snapshot) }
        self.place = place
        self.image = image
        self.snapshot = snapshot
    }

    /// Parses `[pool/[namespace/]]image[@snap]`. Throws EINVAL with the reason. The text is divided by bytes, because a
    /// name may begin with a combining mark, which forms one character with the '/' or '@' before it.
    public init(parsing text: String, defaultPool: Name = Self.defaultPool) throws(RBDError) {
        try self.init(parsing: text, from: PoolSpec(pool: defaultPool))
    }

    /// Parses a spec, with `place` as the default for an image without a pool. A pool without a namespace means its
    /// default namespace.
    public init(parsing text: String, from place: PoolSpec) throws(RBDError) {
        let parts = text.split(atByte: "@", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.last != "" || parts.count == 1 else {
            throw .invalid("'\(Self.displayName(text))': the name of the snapshot after '@' is missing")
        }
        let path = parts[0].split(atByte: "/", omittingEmptySubsequences: false).map { Name($0) }
        guard path.count <= 3, path.count < 3 || !path.contains("") else {
            throw .invalid("'\(Self.displayName(text))' has too many '/': give [pool/[namespace/]]image")
        }
        let named = PoolSpec(pool: path[0], namespace: path.count == 3 ? path[1] : "")
        try self.init(
            in: path.count == 1 ? place : named, image: path[path.count - 1],
            snapshot: parts.count == 2 ? Name(parts[1]) : nil)
    }

    /// Throws EINVAL unless `name` can be an image's name: 1 to `ImageLimits.nameBytes` bytes without `/`, `@` and control
    /// characters.
    public static func checkName(_ name: Name) throws(RBDError) {
        try check(name, "image")
        guard name.utf8.count <= ImageLimits.nameBytes else {
            throw .invalid(
                "image name of \(name.utf8.count) bytes is too long: the limit is \(ImageLimits.nameBytes) bytes")
        }
    }

    /// Throws EINVAL unless `name` can be a snapshot's name: 1 to `ImageLimits.snapshotNameBytes` bytes without `/`, `@` and
    /// control characters.
    public static func checkSnapshotName(_ name: Name) throws(RBDError) {
        try check(name, "snapshot")
        guard name.utf8.count <= ImageLimits.snapshotNameBytes else {
            throw .invalid(
                "snapshot name of \(name.utf8.count) bytes is too long: the limit is "
                    + "\(ImageLimits.snapshotNameBytes) bytes")
        }
    }

    package static func check(_ name: Name, _ kind: String) throws(RBDError) {
        guard !name.isEmpty else { throw .invalid("the \(kind) name is empty: give [pool/]image") }
        for scalar in name.text.unicodeScalars {
            switch scalar {
            case "/", "@":
                throw .invalid(
                    "\(kind) name '\(displayName(name))' contains '\(scalar)': choose a name without '/' and '@'")
            case _ where scalar.value < 0x20 || (0x7f...0x9f).contains(scalar.value):
                throw .invalid("\(kind) name '\(displayName(name))' contains a control character: choose another name")
            default: break
            }
        }
    }

    package static func displayName(_ name: Name) -> String { displayName(name.text) }

    /// A name for a message: on one line, and cut if it is long.
    package static func displayName(_ name: String) -> String { TypedText.shown(name) }

    /// The full form, `pool/image` or `pool/namespace/image@snap`.
    public var description: String { "\(place)/\(image)" + (snapshot.map { "@\($0)" } ?? "") }
}
