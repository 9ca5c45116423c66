import FileFormat
import FileWire

/// How the holders of an inode use it. It decides which bits each should have.
struct Sharing {
    private let inode: Inode
    private let now: UInt64
    private var (holders, users, writers) = (0, 0, 0)
    /// The bits that at least one holder has, and those that at least two have.
    private var (once, twice): (Rights, Rights) = ([], [])

    /// Linux 6.12 takes a file for empty if its cached size is 0, even without the right to cache that. So while Linux
    /// reads an empty file that others write, readers and writers take turns.
    private(set) var needsTurns = false
    /// The first turn goes to those who are waiting.
    private(set) var isWritersTurn = true

    init(of inode: Inode, among capabilities: [Capability], turn: Turn?, now: UInt64) {
        (self.inode, self.now, holders) = (inode, now, capabilities.count)
        for capability in capabilities {
            if writes(capability) { writers += 1 }
            if writes(capability) || reads(capability) { users += 1 }
            noteGranted(capability.has)
        }
        guard inode.isRegular, inode.size == 0, writers > 0, users > 1 else { return }
        needsTurns = capabilities.contains { $0.session.isLinux && reads($0) }
        isWritersTurn = !needsTurns || turn?.isForWriters ?? !once.contains(.write)
    }

    private func reads(_ capability: Capability) -> Bool {
        inode.isRegular && capability.wanted.contains(.read) && !capability.session.isStale
    }

    /// A directory's writers are the clients that have changed it within a tenth of a second.
    private func writes(_ capability: Capability) -> Bool {
        guard inode.isDirectory else { return capability.mayWrite && capability.wanted.overlaps(.writing) }
        return capability.lastChange.map { now - $0 < 100 } ?? false
    }

    /// One user who writes gets everything. Readers cache. Several users with a writer among them cache nothing.
    func policy(for capability: Capability) -> Rights {
        var content: Rights =
            if holders == 1 { .content } else if writers == 0 { .reading } else if users > 1 {
                sharedContent(for: capability)
            } else if writes(capability) { .content } else { [] }
        // Other bits would allow asynchronous changes of a directory.
        if !inode.isRegular { content.formIntersection([.cacheSize, .changeSize]) }
        // New files inherit from the mode of their directory, so the server must know that.
        let rights = content.union(.shared).union(holders == 1 && !inode.isDirectory ? .changeOwner : [])
        return capability.mayWrite ? rights : rights.subtracting(.changing)
    }

    private func sharedContent(for capability: Capability) -> Rights {
        guard isWritersTurn else { return .reading }
        return inode.size == 0 && capability.session.isLinux ? .write : [.read, .write]
    }

    /// The bits that conflict with those of the other holders.
    func conflicts(for capability: Capability) -> Rights {
        let others = twice.union(once.subtracting(capability.has))
        let mayMissData = inode.size == 0 && capability.session.isLinux && others.contains(.write)
        return others.conflicts.union(mayMissData ? .read : [])
    }

    /// A holder has got bits that it did not have.
    mutating func noteGranted(_ rights: Rights) {
        (twice, once) = (twice.union(once.intersection(rights)), once.union(rights))
    }
}

/// See `Sharing.needsTurns`.
struct Turn {
    var isForWriters: Bool
    /// Turns get longer, since the file may be a lock that nobody writes.
    var milliseconds: UInt64 = 100
    /// True once its clients have their bits.
    var isRunning = false

    var next: Turn { Turn(isForWriters: !isForWriters, milliseconds: min(2 * milliseconds, 400)) }
}
