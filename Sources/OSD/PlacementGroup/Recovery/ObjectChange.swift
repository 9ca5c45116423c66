import Protocol
import Storage
import Wire

/// What a log entry has changed in one version of an object, or what several writes in a row have.
struct ObjectChange: WireRecord {
    let kind: LogEntry.Kind
    let snap: SnapID
    let prior: Version
    private(set) var version: Version
    /// Nil if unknown.
    private(set) var blocks: BitSet?

    init(_ entry: LogEntry) {
        (kind, snap, prior, version) = (entry.kind, entry.object.snap, entry.prior, entry.version)
        guard let span = entry.changed else { return }
        blocks = BitSet()
        blocks?.insert(contentsOf: Int(span.first)..<min(Int(span.first) + Int(span.count), Self.maxBlocks))
    }

    private static let maxBlocks = Int(StorageLimits.objectSize / PGLimits.blockSize)

    /// True if this change covers all writes after `base`. The versions of one epoch come from one primary, so a version
    /// of the last epoch that lies between both ends is not divergent.
    func follows(_ base: Version) -> Bool {
        prior == base || prior < base && base < version && base.epoch == version.epoch
    }

    /// Includes the next write. False if that does not continue this one.
    mutating func merge(_ next: ObjectChange) -> Bool {
        guard kind == .modify, next.kind == .modify, next.snap == snap, next.prior == version else { return false }
        version = next.version
        if let more = next.blocks { blocks?.formUnion(more) } else { blocks = nil }
        return true
    }

    init(fields: inout Fields<Self>) throws(WireError) {
        kind = try fields.next(\.kind) { "unknown kind of change \($0)" }
        snap = try fields.next(\.snap)
        prior = try fields.next(\.prior)
        version = try fields.next(\.version)
        blocks = try fields.next(\.blocks) { reader throws(WireError) in
            try reader.readOptional { r throws(WireError) in try BitSet(from: &r, limit: Self.maxBlocks) }
        } write: { writer, blocks in
            writer.writeOptional(blocks) { $1.encode(into: &$0) }
        }
    }
}
