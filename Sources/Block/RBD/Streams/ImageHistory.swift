import RADOS
import Wire

/// An image as its snapshots and its present state, each as the difference from the previous one.
public struct ImageHistory: Sendable {
    /// The image.
    public let info: ImageInfo
    /// Its snapshots, the oldest first.
    public let snapshots: [ImageSnapshot]
    /// The last state; nil for the image itself.
    public let end: ImageSnapshot?
    /// Whether the last diff names `end`, so that the receiver gets this snapshot, too.
    public var namesEnd = false
    private let pool: RADOSPool

    /// The history of an image of `pool`, up to a snapshot if one is named. Without `withSnapshots`, it has only the last state.
    public init(
        of name: Name, at snapshot: Name? = nil, in pool: RADOSPool, withSnapshots: Bool = true
    ) async throws(RBDError) {
        let (info, end) = try await ImageStore(pool: pool).info(name, at: snapshot)
        (self.info, self.end, self.pool) = (info, end, pool)
        // Snapshots that are kept for clones, or belong to groups or to a command, have names that users cannot choose.
        let all = info.header.snapshots.filter {
            !$0.isBeingRemoved && !$0.isHidden && !$0.isOfGroup && !$0.isTemporary
        }
        snapshots = withSnapshots ? all.filter { $0.id < end?.id ?? .head } : []
    }

    /// Passes the records of all diffs to `body`, one diff after another. The last diff has no end snapshot unless
    /// `namesEnd` is set. `progress` counts the bytes of all diffs.
    public func read(
        _ progress: Progress? = nil, _ body: (DiffRecord) async throws -> Void
    ) async throws {
        let sizes = (snapshots.map(\.size) + [end?.size ?? info.header.size]).map(\.rawValue)
        // The sum of four images of the largest size overflows, but this only affects the progress.
        let total = sizes.reduce(0, &+)
        for index in sizes.indices {
            let to = index < snapshots.count ? snapshots[index] : nil
            let done = sizes[..<index].reduce(0, &+)
            let report: Progress = { position, _ in progress?(done &+ position, total) }
            try await Self.read(
                info, at: to ?? end, named: to != nil || namesEnd, since: index > 0 ? snapshots[index - 1] : nil,
                in: pool, report,
                body)
        }
    }

    /// Passes to `body` the changes of an image or snapshot since the snapshot `from`. The diff names its end snapshot
    /// if `named` is set.
    public static func read(
        _ info: ImageInfo, at snapshot: ImageSnapshot?, named: Bool = true, since from: ImageSnapshot?,
        in pool: RADOSPool,
        wholeObjects: Bool = false, _ progress: Progress? = nil, _ body: (DiffRecord) async throws -> Void
    ) async throws {
        try await read(
            info, at: snapshot, named: named, since: from, in: pool, as: .user, wholeObjects: wholeObjects, progress,
            body)
    }

    static func read(
        _ info: ImageInfo, at snapshot: ImageSnapshot?, named: Bool = true, since from: ImageSnapshot?,
        in pool: RADOSPool, as actor: ImageActor, wholeObjects: Bool = false, _ progress: Progress? = nil,
        _ body: (DiffRecord) async throws -> Void
    ) async throws {
        let ranges = try await DataObjects(ImageStore(pool: pool)).changed(info, since: from, until: snapshot)
        try await AsyncImage.with(info, at: snapshot, in: pool, as: actor) { image in
            let exporter = DiffExporter(
                of: image, since: from, to: named ? snapshot : nil, in: ranges, wholeObjects: wholeObjects)
            exporter.keepsStoredZeros = actor == .migration
            do {
                while let record = try await exporter.next() {
                    try Task.checkCancellation()
                    try await body(record)
                    if case .bytes = record { progress?(exporter.position, image.size) }
                }
            } catch {
                await exporter.end()
                throw error
            }
        }
    }
}
