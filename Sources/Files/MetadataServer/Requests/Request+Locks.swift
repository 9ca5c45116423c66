import FileFormat
import FileWire
import Glibc
import Wire

extension MetadataCore {
    func wakeLockRequests(_ inode: InodeNumber) {
        for request in locks.waiting.removeValue(forKey: inode) ?? [] { scheduler.enqueue(request.operation) }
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
            extra: (core.locks.conflict(with: try requestedLock(), on: try resolveExisting(message.path).number) ?? free)
                .encoded)
    }

    func setLock() throws -> Outcome {
        let (lock, isCancellation) = (try requestedLock(), rule > 2)
        if !isCancellation { operation.lock = (message.path.base, lock) }
        let (resolved, number, _) = try resolveExisting(message.path)
        // Snapshots are read-only, so their locks always succeed, and never block the live file.
        guard resolved.snapshot == nil else { return Outcome() }
        if isCancellation { cancel(lock, on: number) } else { try grant(lock, on: number) }
        core.wakeLockRequests(number)
        return Outcome()
    }

    private func grant(_ lock: FileLock, on number: InodeNumber) throws {
        let mayWait = message.argument(UInt8.self, at: 34) != 0
        if !operation.hasWaitedForLock { core.locks.confirmGrants(overlapping: lock, on: number) }
        if core.locks.conflict(with: lock, on: number) != nil {
            guard mayWait else { throw FileError(EAGAIN) }
            core.locks.waiting[number, default: []].append((lock, operation))
            operation.hasWaitedForLock = true
            throw Operation.Blocked()
        }
        let isRelease = lock.kind == .unlocked && lock.start == 0 && lock.end == .max
        guard isRelease || core.locks.count(of: session.id) < core.limits.locks else { throw FileError(ENOLCK) }
        if mayWait, session.isLinux {
            core.locks.setCancellable(lock, on: number)
        } else {
            core.locks.set(lock, on: number)
        }
    }

    /// Cancels a lock request. If the lock was granted meanwhile, it is undone, because Linux would never release it.
    private func cancel(_ lock: FileLock, on number: InodeNumber) {
        let pending = session.requests.filter { _, other in
            other.lock.map { $0.inode == number && $0.lock.hasOwnerAndRange(of: lock) } ?? false
        }
        if pending.isEmpty { core.locks.undo(lock, on: number) }
        for (_, other) in pending.sorted(by: { $0.key < $1.key }) { core.scheduler.finish(other, FileError(EINTR)) }
    }
}
