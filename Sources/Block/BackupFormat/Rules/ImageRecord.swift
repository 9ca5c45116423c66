import Glibc
import Wire

/// Where an image keeps its record for one target. The rules need nothing else of a cluster.
package protocol RecordKeeper: Sendable {
    var clusterID: String { get }
    var imageID: String { get }
    /// The image's full name.
    var name: Name { get }
    /// Nil before the first backup.
    func record() async throws -> Bytes?
    /// False, without a change, if the record is not `old` any more.
    func replaceRecord(_ old: Bytes?, with new: Bytes) async throws -> Bool
}

/// What an image remembers of its backups at one target, as JSON. A copy of the cluster has a copy of this, but does not
/// learn of later attempts. So each of the two notices the commits of the other.
struct ImageRecord: Codable, Sendable {
    /// A commit that was not ours.
    struct Foreign: Codable, Sendable {
        var chain: String
        var time: UInt64
    }

    var version = 1
    /// See `BackupHead.id`.
    var id: String
    /// The ids of the chains in which this image may remove backups. It writes to the last one.
    var chains: [String]
    /// The highest number that the last chain is known to have.
    var highest: UInt64 = 0
    /// The attempts in the last chain from that number on, as `N.ATTEMPT`.
    var attempts: [String] = []
    /// How many attempts were begun.
    var sequence: UInt64 = 0
    var foreign: Foreign?

    init(firstChain chain: String) { (id, chains) = (chain, [chain]) }

    init(_ bytes: Bytes) throws {
        guard let record: ImageRecord = JSON.decode(bytes), record.version == 1, !record.chains.isEmpty else {
            throw BackupError(errno: EOPNOTSUPP, "the image's record of its backups has a later format: upgrade Nacre")
        }
        self = record
    }

    mutating func begin(chain: String) { (chains, highest, attempts) = (chains + [chain], 0, []) }

    /// Adds an attempt for the next number, and forgets those that can no longer have the newest commit.
    mutating func add(_ attempt: Attempt) {
        precondition(attempt.number > highest, "attempt \(attempt) reuses a number: \(highest) is committed")
        highest = attempt.number - 1
        let known = attempts.compactMap(Attempt.init)
        let (before, rivals) = (known.filter { $0.number == highest }, known.filter { $0.number > highest })
        attempts = (before + rivals.suffix(BackupLimits.recordedAttempts) + [attempt]).map(\.description)
        sequence += 1
    }
}
