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
    fileprivate let body: (Operation) throws -> Void
    fileprivate let done: (FileError?) -> Void
    /// These bits are not granted while it waits.
    fileprivate(set) var needs: [Need] = []
    /// The inodes that the current attempt has changed.
    var changed: [InodeNumber] = []
    /// When a client's request has arrived.
    var arrival: UInt64 = 0
    /// How often it has waited for rows.
    fileprivate(set) var loads = 0
    /// The result of its request for a snap id.
    var snap: Result<UInt64, FileError>?
    /// The sizes of subvolumes that it has requested from other ranks.
    var remoteSizes: Result<[UInt32: SubvolumeSummaries.Size], FileError>?
    /// The result of its `DirectoryScan`.
    var totals: Result<RecursiveTotals, FileError>?
    /// The lock that it asks for, and whether another one was in its way.
    var lock: (inode: InodeNumber, lock: FileLock)?
    var hasWaitedForLock = false
    fileprivate var isQueued = false
    fileprivate(set) var isFinished = false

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

extension MetadataCore {
    /// Queues an operation of the server itself.
    func perform(_ body: @escaping (Operation) throws -> Void, then done: @escaping (FileError?) -> Void = { _ in }) {
        enqueue(Operation(body, then: done))
    }

    func enqueue(_ operation: Operation) {
        guard !operation.isQueued else { return }
        operation.isQueued = true
        tasks.append { [self] in
            operation.isQueued = false
            run(operation)
        }
    }

    func run(_ operation: Operation) {
        guard !operation.isFinished else { return }
        operation.changed = []
        do {
            try tree.transaction { try operation.body(operation) }
            finish(operation, nil)
        } catch is Operation.Blocked {
            return
        } catch let missing as RowsNotLoaded {
            operation.loads += 1
            store.whenLoaded(missing) { [self] in enqueue(operation) }
        } catch {
            finish(operation, error as? FileError ?? FileError(EIO, "\(error)"))
        }
    }

    /// Ends an operation, even one that waits.
    func finish(_ operation: Operation, _ error: FileError?) {
        guard !operation.isFinished else { return }
        operation.isFinished = true
        dropNeeds(of: operation)
        if !freezes.isEmpty { thaw(after: operation) }
        for inode in operation.changed { review(inode) }
        operation.done(error)
    }

    /// Throws `Blocked` unless the bits have been given up. An operation that needs the size or the content of a file
    /// also waits for its cut, or for the search for its size.
    func require(_ needs: Operation.Need..., for operation: Operation) throws {
        var isBlocked = false
        for need in needs {
            if need.fromAll.union(need.fromOthers).overlaps(.content), let inode = try tree.inode(need.inode),
                isUnready(inode)
            {
                isBlocked = true
            }
            for capability in capabilities[need.inode] {
                let asked =
                    capability.session === operation.session ? need.fromAll : need.fromAll.union(need.fromOthers)
                if capability.has.overlaps(asked) { isBlocked = true }
            }
        }
        if isBlocked { try block(operation, on: needs) }
    }

    /// The operation runs again when a client gives up bits of these inodes, or another operation stops waiting for them.
    func block(_ operation: Operation, on needs: [Operation.Need]) throws -> Never {
        for need in needs {
            if !operation.needs.contains(where: { $0.inode == need.inode }) {
                waiting[need.inode, default: []].append(operation)
            }
            if !operation.needs.contains(need) { operation.needs.append(need) }
            review(need.inode)
        }
        throw Operation.Blocked()
    }

    /// Lets the bits that an operation has waited for be granted again.
    func dropNeeds(of operation: Operation) {
        for need in operation.needs {
            waiting[need.inode]?.removeAll { $0 === operation }
            if waiting[need.inode]?.isEmpty == true { waiting[need.inode] = nil }
            settle(need.inode)
        }
        operation.needs = []
    }

    /// Bits of an inode were given up: the operations that wait for it run again, and then clients get what is free.
    func settle(_ inode: InodeNumber) {
        for operation in waiting[inode] ?? [] { enqueue(operation) }
        review(inode)
    }

    /// Changes an inode on behalf of an operation, at this time.
    func change(
        _ number: InodeNumber, at time: UInt64, by operation: Operation, _ body: (inout Inode) throws -> Void = { _ in }
    ) throws {
        try tree.update(number) { inode in
            (inode.changed, inode.changeCount) = (time, inode.changeCount &+ 1)
            try body(&inode)
        }
        if !operation.changed.contains(number) { operation.changed.append(number) }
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
