import DequeModule
import FileFormat
import FileStore
import FileWire
import Glibc
import Storage
import Wire

/// Computes the recursive totals of a directory in the background, and then runs the waiting request again.
///
/// Directories store no totals, because each change would have to update all ancestors. Subvolumes do have usage
/// counters. If a subvolume is large or on another rank, the scan uses its counters instead of walking it. These
/// counters count subdirectories as files.
final class DirectoryScan {
    /// A subvolume with more inodes is not scanned.
    private static let inodeLimit: UInt64 = 10_000

    private let core: MetadataCore
    private let request: Operation
    private let generation: UInt64?
    private var totals = RecursiveTotals()
    private var pendingDirectories: [InodeNumber] = []
    private var remoteSubvolumes: [RankAssignment] = []
    /// The directories and hard-linked files that have been counted.
    private var visited: Set<InodeNumber> = []
    private var entersSubvolumes = false

    private var tree: FileTree { core.tree }

    init(_ core: MetadataCore, for request: Operation, at generation: UInt64?) {
        (self.core, self.request, self.generation) = (core, request, generation)
    }

    func start(at top: InodeNumber) throws {
        entersSubvolumes = generation == nil && top != .root
        try addDirectory(top)
        // Include other subvolumes in the root's totals only if the root has no quota. Clients compare the totals with
        // the quota, and the root's quota does not cover other subvolumes.
        if generation == nil, top == .root, let root = tree.subvolumes[0], root.quotaBytes == 0, root.quotaFiles == 0 {
            let local = tree.subvolumes.values.filter { !$0.isRemoved }.map(\.root)
            let remote = tree.assignments.values.filter { $0.state == .named }.map(\.root)
            for number in (local + remote).sorted() { try addDirectory(number) }
        }
        if pendingDirectories.isEmpty { addRemoteSubvolumes() } else { core.directoryScans.add(self) }
    }

    private func addDirectory(_ number: InodeNumber) throws {
        guard visited.insert(number).inserted else { return }
        totals.directories += 1
        guard generation == nil, number.index == 1 else { return pendingDirectories.append(number) }
        if tree.subvolumeID(of: number) == nil, let remote = tree.assignment(of: number) {
            return remoteSubvolumes.append(remote)
        }
        let usage = try tree.usage(of: number.range)
        guard usage.files > Self.inodeLimit else { return pendingDirectories.append(number) }
        addSubvolume(.init(bytes: usage.bytes, inodes: usage.files))
    }

    /// Adds a subvolume's counters to the totals. The subvolume's root has already been counted as a directory.
    private func addSubvolume(_ size: SubvolumeSummaries.Size) {
        totals.bytes &+= size.bytes
        totals.files &+= max(size.inodes, 1) - 1
    }

    private func add(_ entry: DirectoryEntry) throws {
        if entry.isDirectory {
            if entersSubvolumes || entry.inode.index != 1 { try addDirectory(entry.inode) }
        } else if let inode = try tree.inode(entry.inode, at: generation),
            inode.links == 1 || visited.insert(entry.inode).inserted
        {
            totals.bytes &+= inode.usedBytes
            totals.files &+= 1
        }
    }

    private func scanNextDirectory() {
        guard let directory = pendingDirectories.popLast() else { return endScan(nil) }
        core.scheduler.scan([RowKey.entries(of: directory)], at: generation) { [self] rows, next in
            // The operation restarts after each cache miss, and must not count a row twice.
            var rest = rows[...]
            core.perform(
                { [self] _ in
                    guard !request.isFinished else { throw FileError(EINTR) }
                    while let row = rest.first {
                        try add(try tree.entry(of: directory, in: row.value))
                        rest.removeFirst()
                    }
                }, then: next)
        } then: { [self] error in
            if let error { endScan(error) } else { scanNextDirectory() }
        }
    }

    /// Ends the local scan. It frees its slot in the queue before it queries other ranks, so that a slow rank does not
    /// delay other scans.
    private func endScan(_ error: FileError?) {
        visited = []
        core.directoryScans.scanDidEnd()
        if let error { finish(.failure(error)) } else { addRemoteSubvolumes() }
    }

    private func addRemoteSubvolumes() {
        core.balancer.fetchSizes(of: remoteSubvolumes) { [self] result in
            if case .success(let sizes) = result { for size in sizes.values { addSubvolume(size) } }
            finish(result.map { _ in totals })
        }
    }

    private func finish(_ result: Result<RecursiveTotals, FileError>) {
        request.totals = result
        core.scheduler.enqueue(request)
    }
}

extension DirectoryScan {
    /// Limits the number of scans that run at once. The others start in the order of their arrival.
    final class Queue {
        private static let limit = 8

        private var running = 0
        private var waiting: Deque<DirectoryScan> = []

        func shutdown() { waiting = [] }

        fileprivate func add(_ scan: DirectoryScan) {
            guard running < Self.limit else { return waiting.append(scan) }
            running += 1
            scan.scanNextDirectory()
        }

        fileprivate func scanDidEnd() {
            running -= 1
            if let next = waiting.popFirst() { add(next) }
        }
    }
}
