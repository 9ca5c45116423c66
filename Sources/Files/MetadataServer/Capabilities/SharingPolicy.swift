import FileFormat
import FileWire

/// Decides which rights each client should have on an inode, based on how all clients use it.
struct SharingPolicy {
    private let inode: Inode
    private let now: UInt64
    private var (holders, users, writers) = (0, 0, 0)
    /// The rights held by at least one client, and the rights held by at least two clients.
    private var (heldByAny, heldBySeveral): (Rights, Rights) = ([], [])

    /// Linux 6.12 treats a file as empty if its cached size is 0, even without `Fs`. So while Linux reads an empty file
    /// that others write, readers and writers get alternating time slices.
    private(set) var needsTimeSlices = false
    /// The first slice goes to the writers, unless one of them has `Fw` already.
    private(set) var isWritersSlice = true

    init(of inode: Inode, among capabilities: [Capability], slice: TimeSlice?, now: UInt64) {
        (self.inode, self.now, holders) = (inode, now, capabilities.count)
        for capability in capabilities {
            if isWriter(capability) { writers += 1 }
            if isWriter(capability) || isReader(capability) { users += 1 }
            recordGrant(capability.held)
        }
        guard inode.isRegular, inode.size == 0, writers > 0, users > 1 else { return }
        needsTimeSlices = capabilities.contains { $0.session.isLinux && isReader($0) }
        isWritersSlice = !needsTimeSlices || slice?.isForWriters ?? !heldByAny.contains(.write)
    }

    private func isReader(_ capability: Capability) -> Bool {
        inode.isRegular && capability.wanted.contains(.read) && !capability.session.isStale
    }

    /// Whether the client counts as a writer. For a directory, the client must have changed it within the last 100 ms.
    private func isWriter(_ capability: Capability) -> Bool {
        guard inode.isDirectory else { return capability.mayWrite && capability.wanted.overlaps(.writing) }
        return capability.lastChange.map { now - $0 < 100 } ?? false
    }

    /// A sole writer gets all rights. Readers may cache if nobody writes. If a writer shares the file, nobody caches.
    func allowedRights(for capability: Capability) -> Rights {
        var content: Rights =
            if holders == 1 { .content } else if writers == 0 { .reading } else if users > 1 {
                sharedFileRights(for: capability)
            } else if isWriter(capability) { .content } else { [] }
        // Limit other inodes to `Fs` and `Fx`. More `F` rights would let a client change a directory asynchronously.
        if !inode.isRegular { content.formIntersection([.cacheSize, .changeSize]) }
        // Directories never get `Ax`: the server needs their current mode and group when it creates files.
        let rights = content.union(.shared).union(holders == 1 && !inode.isDirectory ? .changeOwner : [])
        return capability.mayWrite ? rights : rights.subtracting(.changing)
    }

    private func sharedFileRights(for capability: Capability) -> Rights {
        guard isWritersSlice else { return .reading }
        return inode.size == 0 && capability.session.isLinux ? .write : [.read, .write]
    }

    /// The rights that conflict with those of the other holders.
    func conflictingRights(for capability: Capability) -> Rights {
        let others = heldBySeveral.union(heldByAny.subtracting(capability.held))
        let mayMissData = inode.size == 0 && capability.session.isLinux && others.contains(.write)
        return others.conflicts.union(mayMissData ? .read : [])
    }

    /// Records that a holder has gained these rights.
    mutating func recordGrant(_ rights: Rights) {
        (heldBySeveral, heldByAny) = (heldBySeveral.union(heldByAny.intersection(rights)), heldByAny.union(rights))
    }
}

/// See `SharingPolicy.needsTimeSlices`.
struct TimeSlice {
    var isForWriters: Bool
    /// Each slice is longer than the last, because the file may be a lock file that stays empty.
    var milliseconds: UInt64 = 100
    /// True once all revocations are confirmed and the slice's timer runs.
    var isRunning = false

    var next: TimeSlice { TimeSlice(isForWriters: !isForWriters, milliseconds: min(2 * milliseconds, 400)) }
}
