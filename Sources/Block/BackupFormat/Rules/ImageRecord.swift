import Glibc
import Wire

/// Stores an image's `ImageRecord` for one target. It is the only cluster state that this module uses.
package protocol ImageRecordStore: Sendable {
    var clusterID: String { get }
    var imageID: String { get }
    /// The image's full name.
    var name: Name { get }
    /// Nil before the first backup.
    func record() async throws -> Bytes?
    /// Compare-and-swap: returns false and changes nothing if the record differs from `old`.
    func replaceRecord(_ old: Bytes?, with new: Bytes) async throws -> Bool
}

/// An image's chains and recent attempts at one target, stored in the cluster as JSON. A commit that is not listed here
/// must come from a copy of the cluster.
struct ImageRecord: Codable, Sendable {
    /// A commit that a copy of the cluster has written.
    struct ForeignCommit: Codable, Sendable {
        var chain: String
        var time: UInt64
    }

    var version = 1
    /// See `BackupHead.id`.
    var id: String
    /// The ids of the chains in which this image is allowed to remove backups. New backups go to the last chain.
    var chains: [String]
    /// The highest known commit number of the last chain.
    var highest: UInt64 = 0
    /// The attempts in the last chain from number `highest` on, as `N.ATTEMPT`.
    var attempts: [String] = []
    /// How many attempts were begun.
    var sequence: UInt64 = 0
    var foreign: ForeignCommit?

    init(firstChain chain: String) { (id, chains) = (chain, [chain]) }

    init(_ bytes: Bytes) throws {
        guard let record: ImageRecord = JSON.decode(bytes), record.version == 1, !record.chains.isEmpty else {
            throw BackupError(errno: EOPNOTSUPP, "the image's record of its backups has a later format: upgrade Nacre")
        }
        self = record
    }

    mutating func begin(chain: String) { (chains, highest, attempts) = (chains + [chain], 0, []) }

    /// Adds an attempt for the next number, and drops the attempts that are older than the newest commit.
    mutating func add(_ attempt: Attempt) {
        precondition(attempt.number > highest, "attempt \(attempt) reuses a number: \(highest) is committed")
        highest = attempt.number - 1
        let known = attempts.compactMap(Attempt.init)
        let (before, competing) = (known.filter { $0.number == highest }, known.filter { $0.number > highest })
        attempts = (before + competing.suffix(BackupLimits.recordedAttempts) + [attempt]).map(\.description)
        sequence += 1
    }
}
