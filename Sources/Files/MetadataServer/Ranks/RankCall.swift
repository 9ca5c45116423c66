import FileFormat
import FileStore
import Glibc
import Reports
import Wire

/// The internal calls between ranks. They may be duplicated or reordered.
enum RankCall: String {
    /// The stages of a migration. Their argument is the `RankAssignment`.
    case export, `import`, release
    /// Returns the `Subvolume` that owns the snapshot in the arguments.
    case record
    /// Returns `SubvolumeSummaries`. Its arguments, if any, replace the rank's copies of the group quotas.
    case subvolumes
    /// Asks rank 0 to poll the rank `sender`, where a client has changed a quota.
    case poll = "survey"
    /// A `ClientSummary` of each session.
    case clients
}

/// The reply to `RankCall.subvolumes`, by subvolume id.
struct SubvolumeSummaries: Report {
    struct Size: Codable {
        var bytes: UInt64
        var inodes: UInt64
    }

    var all: [Int: RankAssignment.Summary] = [:]
    /// Nil if the server runs an older release.
    var sizes: [Int: Size]? = [:]

    init(of tree: FileTree) throws {
        for subvolume in tree.subvolumes.values {
            let (id, usage) = (Int(subvolume.id), try tree.usage(of: subvolume.id))
            all[id] = RankAssignment.Summary(tree.withEffectiveQuota(subvolume))
            if !subvolume.isRemoved { sizes?[id] = Size(bytes: usage.bytes, inodes: usage.files) }
        }
    }
}

/// The reply to `RankCall.export`.
struct ExportResult: Report {
    var ranges: [UInt32]
    var summary: RankAssignment.Summary
    var parts: Int
}

extension CephReport {
    init(encoding value: some Report) { self.init(JSONText(json: String(value.json()))) }
}

extension MetadataBeacon.CommandResult {
    var error: FileError? { errno == 0 ? nil : FileError(errno, message) }

    func decoded<Value: Report>(_: Value.Type) -> Result<Value, FileError> {
        if let value = try? Value(json: Bytes(report?.json ?? "")) { return .success(value) }
        return .failure(error ?? FileError(EIO, "the answer of another rank cannot be read"))
    }
}

extension ServerComponent {
    /// Calls a rank once all changes so far are durable.
    func call(
        rank: Int, _ command: String, _ arguments: [String: String] = [:],
        then done: @escaping (MetadataBeacon.CommandResult) -> Void
    ) {
        store.whenDurable { [self] in environment.call(rank: rank, command, arguments, then: done) }
    }

    /// The ranks that have no server.
    var failedRanks: [Int] { otherRanks.filter { fileSystem?.ranks[$0].server == nil } }

    /// On rank 0: all other ranks that are open to clients. Empty on other ranks.
    var otherRanks: Range<Int> { 1..<(rank == 0 ? fileSystem?.openRanks ?? 1 : 1) }
}
