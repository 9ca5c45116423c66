import FileFormat
import FileWire
import Glibc
import Wire

/// The locks on files, and the requests that wait for them. Clients report their locks again after a takeover.
struct LockTable {
    private var locks: [InodeNumber: [FileLock]] = [:]
    private var counts: [UInt64: Int] = [:]
    var waiting: [InodeNumber: [(lock: FileLock, operation: Operation)]] = [:]

    func count(of client: UInt64) -> Int { counts[client] ?? 0 }

    func conflict(with lock: FileLock, on inode: InodeNumber) -> FileLock? {
        locks[inode]?.first(where: lock.conflicts)
    }

    /// The clients whose locks others wait for.
    var awaitedClients: [UInt64] {
        waiting.flatMap { inode, requests in
            requests.compactMap { $0.operation.isFinished ? nil : conflict(with: $0.lock, on: inode)?.client }
        }
    }

    /// Replaces what the lock's owner has in its range. Adjacent locks of one kind become one.
    mutating func set(_ given: FileLock, on inode: InodeNumber) {
        var (lock, kept) = (given, [FileLock]())
        let former = locks[inode] ?? []
        for other in former {
            if !other.hasOwner(of: given) || other.end < given.start || given.end < other.start {
                kept.append(other)
            } else if other.kind == given.kind {
                (lock.start, lock.end) = (min(lock.start, other.start), max(lock.end, other.end))
            } else {
                var (before, after) = (other, other)
                (before.end, after.start) = (min(other.end, given.start), max(other.start, given.end))
                kept += [before, after].filter { $0.start < $0.end }
            }
        }
        if lock.kind != .unlocked { kept.append(lock) }
        counts[given.client, default: 0] += kept.count - former.count
        locks[inode] = kept.isEmpty ? nil : kept
    }

    /// Returns the files on which the client had locks.
    mutating func removeAll(of client: UInt64) -> [InodeNumber] {
        guard counts.removeValue(forKey: client) ?? 0 > 0 else { return [] }
        let inodes = locks.filter { $0.value.contains { $0.client == client } }.keys.sorted()
        for inode in inodes {
            locks[inode]?.removeAll { $0.client == client }
            if locks[inode]?.isEmpty == true { locks[inode] = nil }
        }
        return inodes
    }
}

extension MetadataCore {
    func wakeLockRequests(_ inode: InodeNumber) {
        for request in locks.waiting.removeValue(forKey: inode) ?? [] { enqueue(request.operation) }
    }
}

extension Request {
    /// 1 for `fcntl` and 2 for `flock`. 3 and 4 cancel a request that waits.
    private var rule: UInt8 { message.argument(UInt8.self) }

    private func requestedLock() throws -> FileLock {
        guard (1...4).contains(rule), let kind = FileLock.Kind(rawValue: message.argument(UInt8.self, at: 1)) else {
            throw FileError(EINVAL)
        }
        var lock = FileLock(
            start: message.argument(UInt64.self, at: 18), length: message.argument(UInt64.self, at: 26),
            client: session.id,
            owner: message.argument(UInt64.self, at: 2), pid: message.argument(UInt64.self, at: 10), kind: kind)
        lock.isWholeFile = rule.isMultiple(of: 2)
        return lock
    }

    func getLock() throws -> Outcome {
        let free = FileLock(start: 0, length: 0, client: 0, owner: 0, pid: 0, kind: .unlocked)
        return Outcome(
            extra: (core.locks.conflict(with: try requestedLock(), on: try find(message.path).number) ?? free).encoded)
    }

    func setLock() throws -> Outcome {
        let (lock, (place, number, _)) = (try requestedLock(), try find(message.path))
        // Nothing changes in a snapshot, and its locks must not block the present file.
        guard place.snapshot == nil else { return Outcome() }
        if rule > 2 {
            for request in core.locks.waiting[number] ?? []
            where request.lock.hasOwner(of: lock) && request.lock.start == lock.start {
                core.finish(request.operation, FileError(EINTR))
            }
            core.locks.waiting[number]?.removeAll(where: \.operation.isFinished)
            return Outcome()
        }
        if core.locks.conflict(with: lock, on: number) != nil {
            guard message.argument(UInt8.self, at: 34) != 0 else { throw FileError(EAGAIN) }
            core.locks.waiting[number, default: []].append((lock, operation))
            throw Operation.Blocked()
        }
        let isRelease = lock.kind == .unlocked && lock.start == 0 && lock.end == .max
        guard isRelease || core.locks.count(of: session.id) < core.limits.locks else { throw FileError(ENOLCK) }
        core.locks.set(lock, on: number)
        core.wakeLockRequests(number)
        return Outcome()
    }
}
