import FileFormat
import FileStore
import FileWire
import Glibc
import Wire

/// A client's request, an administrator's command, or a step of background work: one transaction, which is tried until
/// nothing is in its way. Its body must change nothing but rows until it cannot throw any more.
final class Operation {
    /// The bits that must be given up.
    struct Need {
        var inode: InodeNumber
        /// By all clients, and by all but the requester.
        var fromAll: Rights = []
        var fromOthers: Rights = []
    }

    /// The operation must wait. Something will queue it again.
    struct Blocked: Error {}

    let session: Session?
    let body: (Operation) throws -> Void
    let done: (FileError?) -> Void
    /// These bits are not granted while it waits.
    var needs: [Need] = []
    /// The inodes that the current attempt has changed.
    var changed: [InodeNumber] = []
    /// When a client's request has arrived.
    var arrival: UInt64 = 0
    /// How often it has waited for rows.
    var loads = 0
    /// The result of its request for a snap id.
    var snap: Result<UInt64, FileError>?
    /// The sizes of subvolumes that it has requested from other ranks.
    var remoteSizes: Result<[UInt32: SubvolumeSummaries.Size], FileError>?
    /// The result of its `DirectoryScan`.
    var totals: Result<RecursiveTotals, FileError>?
    /// The lock that it asks for, and whether another one was in its way.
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

    /// The bits of an inode that a client must not have.
    func withholds(_ inode: InodeNumber, from holder: Session) -> Rights {
        needs.reduce([]) {
            $1.inode != inode ? $0 : $0.union($1.fromAll).union(holder === session ? [] : $1.fromOthers)
        }
    }
}

extension Operation.Need: Equatable {
    /// For a change of a directory's entries.
    static func entries(of directory: InodeNumber) -> Self {
        Self(inode: directory, fromOthers: [.cacheSize, .changeSize])
    }

    /// For a change of the number of links.
    static func links(of inode: InodeNumber) -> Self { Self(inode: inode, fromOthers: .cacheLinks) }
}
