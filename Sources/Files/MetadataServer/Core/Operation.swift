import FileFormat
import FileStore
import FileWire
import Glibc
import Wire

/// A client's request, an administrator's command, or a step of background work. An operation is one transaction, and
/// restarts from the beginning after each wait. A rollback restores only rows. So the body must change other state only
/// after the last point at which it can throw.
final class Operation {
    /// The rights on an inode that clients must release before the operation can run.
    struct Requirement {
        var inode: InodeNumber
        /// `fromAll` applies to every client. `fromOthers` exempts the requester.
        var fromAll: Rights = []
        var fromOthers: Rights = []
    }

    /// Thrown when the operation must wait. The throwing code is responsible for queuing the operation again.
    struct Blocked: Error {}

    let session: Session?
    let body: (Operation) throws -> Void
    let done: (FileError?) -> Void
    /// The server does not grant these rights while the operation waits.
    var requirements: [Requirement] = []
    /// The inodes that the current attempt has changed.
    var changed: [InodeNumber] = []
    /// The arrival time of a client's request.
    var arrival: UInt64 = 0
    /// The number of restarts after cache misses.
    var loads = 0
    /// The result of its request for a snap id.
    var snap: Result<UInt64, FileError>?
    /// The sizes of subvolumes that it has requested from other ranks.
    var remoteSizes: Result<[UInt32: SubvolumeSummaries.Size], FileError>?
    /// The result of its `DirectoryScan`.
    var totals: Result<RecursiveTotals, FileError>?
    /// The requested file lock, and whether the request has waited for a conflicting lock.
    var lock: (inode: InodeNumber, lock: FileLock)?
    var hasWaitedForLock = false
    var isQueued = false
    var isFinished = false

    init(
        for session: Session? = nil, _ body: @escaping (Operation) throws -> Void,
        then done: @escaping (FileError?) -> Void
    ) {
        (self.session, self.body, self.done) = (session, body, done)
    }

    /// The rights on an inode that `holder` must not have while this operation waits.
    func withheldRights(_ inode: InodeNumber, from holder: Session) -> Rights {
        requirements.reduce([]) {
            $1.inode != inode ? $0 : $0.union($1.fromAll).union(holder === session ? [] : $1.fromOthers)
        }
    }
}

extension Operation.Requirement: Equatable {
    /// The rights that clients must release before a directory's entries change.
    static func entries(of directory: InodeNumber) -> Self {
        Self(inode: directory, fromOthers: [.cacheSize, .changeSize])
    }

    /// The rights that other clients must release before an inode's link count changes.
    static func links(of inode: InodeNumber) -> Self { Self(inode: inode, fromOthers: .cacheLinks) }
}
