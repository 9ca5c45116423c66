import FileFormat
import FileWire

/// The locks on files, and the requests that wait for them. Clients report their locks again after a takeover.
struct LockTable {
    private var locks: [InodeNumber: [FileLock]] = [:]
    private var counts: [UInt64: Int] = [:]
    var waiting: [InodeNumber: [(lock: FileLock, operation: Operation)]] = [:]
    /// The recently granted locks that clients may still cancel, each with the locks that it replaced.
    private var cancellable: [InodeNumber: [(lock: FileLock, replaced: [FileLock])]] = [:]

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

    /// Replaces the owner's locks in the range, and merges adjacent locks of the same kind.
    mutating func set(_ given: FileLock, on inode: InodeNumber) {
        var (lock, kept) = (given, [FileLock]())
        let previous = locks[inode] ?? []
        for other in previous {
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
        counts[given.client, default: 0] += kept.count - previous.count
        precondition(count(of: given.client) >= 0, "client \(given.client) has a negative number of locks")
        locks[inode] = kept.isEmpty ? nil : kept
    }

    /// Sets a lock so that `undo` can take it back.
    mutating func setCancellable(_ lock: FileLock, on inode: InodeNumber) {
        let replaced = locks[inode]?.filter(lock.replaces) ?? []
        set(lock, on: inode)
        guard lock.kind != .unlocked else { return }
        // Adjacent grants become one lock, so there can be more grants than locks.
        let limit = (locks[inode]?.count ?? 0) + 16
        cancellable[inode] = (cancellable[inode] ?? []).suffix(limit) + [(lock, replaced)]
    }

    /// Makes the owner's last grant in this range, and all its earlier grants, final: they can no longer be cancelled.
    /// A new request for the range proves that the owner has received that grant.
    mutating func confirmGrants(overlapping lock: FileLock, on inode: InodeNumber) {
        guard let grants = cancellable[inode], let last = grants.lastIndex(where: { lock.replaces($0.lock) }) else {
            return
        }
        let kept = grants[...last].filter { !$0.lock.hasOwner(of: lock) } + grants[(last + 1)...]
        cancellable[inode] = kept.isEmpty ? nil : kept
    }

    /// Cancels a granted lock, and restores the locks that it replaced. Does nothing if the replaced locks would now
    /// conflict with another owner's locks. Later grants to the same owner stay in effect.
    mutating func undo(_ range: FileLock, on inode: InodeNumber) {
        guard let grants = cancellable[inode],
            let index = grants.lastIndex(where: { $0.lock.hasOwnerAndRange(of: range) }),
            grants[index].replaced.allSatisfy({ conflict(with: $0, on: inode) == nil })
        else { return }
        let own = grants[index...].filter { $0.lock.hasOwner(of: range) }
        let kept = grants[..<index] + grants[index...].filter { !$0.lock.hasOwner(of: range) }
        cancellable[inode] = kept.isEmpty ? nil : Array(kept)
        for grant in own.reversed() { restore(grant.replaced, in: grant.lock, on: inode) }
        for grant in own.dropFirst() { setCancellable(grant.lock, on: inode) }
    }

    private mutating func restore(_ previous: [FileLock], in range: FileLock, on inode: InodeNumber) {
        var release = range
        release.kind = .unlocked
        set(release, on: inode)
        for var lock in previous {
            (lock.start, lock.end) = (max(lock.start, range.start), min(lock.end, range.end))
            set(lock, on: inode)
        }
    }

    /// Returns the files on which the client had locks.
    mutating func removeAll(of client: UInt64) -> [InodeNumber] {
        guard counts.removeValue(forKey: client) ?? 0 > 0 else { return [] }
        let inodes = locks.filter { $0.value.contains { $0.client == client } }.keys.sorted()
        for inode in inodes {
            locks[inode]?.removeAll { $0.client == client }
            cancellable[inode]?.removeAll { $0.lock.client == client }
            if locks[inode]?.isEmpty == true { (locks[inode], cancellable[inode]) = (nil, nil) }
        }
        return inodes
    }
}
