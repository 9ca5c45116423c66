import RBD
import Wire

/// How far the copy of an image has come. It is an annotation in the copy's header.
struct MoveRecord: Sendable {
    /// Ceph's snapshot that the copy was equal to last.
    var base: UInt64?
    /// The snapshot towards which the copy has changed since, and the offset before which that is done.
    var step: (snap: UInt64, offset: UInt64)?
    /// True once the last run has found both sides equal.
    var isVerified = false
    private var stored: Bytes?

    /// Names the image in Ceph. It stays when the copy is complete, so that later clones find their parent.
    static let sourceAnnotation = "moved_from"
    private static let annotation = "move_progress"

    init(of info: ImageInfo, in store: ImageStore) async throws {
        stored = try await ImageMetadata(store).annotation(Self.annotation, ofID: info.id, info.name)
        let numbers = stored.map { String($0).split(separator: " ").map { UInt64($0) } } ?? []
        guard numbers.count == 4 else { return }
        (base, step, isVerified) = (numbers[0], numbers[1].map { ($0, numbers[2] ?? 0) }, numbers[3] == 1)
    }

    /// Throws EBUSY if another command has changed it.
    mutating func save(in info: ImageInfo, of store: ImageStore) async throws {
        let numbers = [base, step?.snap, step?.offset, isVerified ? 1 : 0]
        let new = Bytes(numbers.map { $0.map(String.init) ?? "-" }.joined(separator: " "))
        guard
            try await ImageMetadata(store).replaceAnnotation(
                Self.annotation, stored, with: new, ofID: info.id, info.name)
        else { throw RBDError.contended(store.displayName(info.name)) }
        stored = new
    }
}

/// The names that a move gives.
enum MoveNaming {
    /// The ending of a source whose last run has begun.
    static let movedEnding = ".moved"
    private static let prefix = "nacre-move-in."

    /// A snapshot that marks in Ceph how far the copy has come.
    static func newMarker() -> Name { Name(prefix + String(UInt64.random(in: 1 << 60 ... .max), radix: 16)) }

    static func isMarker(_ name: Name) -> Bool {
        name.text.hasPrefix(prefix) && name.utf8.count == prefix.utf8.count + 16
    }

    /// Until the last run, the snapshots of a copy are named by their ids in Ceph. So a rename there changes nothing.
    static func temporaryName(ofSnapshot id: UInt64) -> Name { Name(prefix + "\(id)") }

    static func snapshotID(ofTemporary name: Name) -> UInt64? {
        name.text.hasPrefix(prefix) ? UInt64(name.text.dropFirst(prefix.count)) : nil
    }
}
