import FileFormat
import FileStore
import Glibc
import Protocol
import Reports
import Storage
import Wire

/// `fs check`: verifies the directory entries, link counts, entry counts, parents and usage of each subvolume. It reads
/// a temporary snapshot, and repairs a row only if the row has not changed since.
final class ConsistencyCheck {
    /// The counts collected from the directory entries of one subvolume.
    private struct Tally {
        /// The link count of each inode. It is stored in pages, because inode numbers are mostly dense.
        private var pages: [UInt64: [UInt32]] = [:]
        var contents: [InodeNumber: (files: UInt64, subdirectories: UInt64)] = [:]
        /// For each directory whose inode records a wrong parent or name: the correct values.
        var correctParents: [InodeNumber: (parent: InodeNumber, name: Bytes)] = [:]
        var usage = Usage()
        var orphans: [InodeNumber] = []

        subscript(names number: InodeNumber) -> UInt32 {
            get { pages[number.rawValue / 64]?[Int(number.rawValue % 64)] ?? 0 }
            set {
                pages[number.rawValue / 64, default: Array(repeating: 0, count: 64)][Int(number.rawValue % 64)] =
                    newValue
            }
        }
    }

    /// Returns false if the rows have changed since the snapshot.
    typealias Repair = (Operation) throws -> Bool

    struct Options: Equatable {
        var (repairs, listsData): (Bool, Bool)

        init(_ arguments: [String: String]) {
            (repairs, listsData) = (arguments["repair"] != nil, arguments["data"] != nil)
        }

        var arguments: [String: String] {
            ["repair": repairs, "data": listsData].filter(\.value).mapValues { "\($0)" }
        }
    }

    struct Findings: Report {
        var inodes = 0
        var found = 0
        var repaired = 0
        var problems: [String] = []
    }

    unowned let core: MetadataCore
    let options: Options
    /// The subvolume that is being checked.
    private(set) var subvolume: UInt32?
    private var generation: UInt64 = 0
    private var tally = Tally()
    /// The repairs for the current page.
    private var pendingRepairs: [Repair] = []
    private(set) var findings = Findings()
    /// The number of unrepaired problems in this rank's rows.
    private(set) var damagedRows = 0
    private(set) var isFinished = false
    /// The commands that wait for the result.
    var commands: Set<UInt64> = []

    private static let lineLimit = 1000

    init(_ core: MetadataCore, _ options: Options) { (self.core, self.options) = (core, options) }

    private var tree: FileTree { core.tree }

    var report: CephReport {
        let summary =
            "\(findings.inodes) inodes checked, \(findings.found) problem(s) found, \(findings.repaired) repaired"
        return CephReport(
            JSONText(json: String(findings.json())),
            text: (findings.problems.map(Text.clean) + [summary]).joined(separator: "\n"))
    }

    /// Checks the subvolumes of this rank, and their objects. Rank 0 then has the other ranks do the same.
    func run(then done: @escaping () -> Void) {
        run(tree.subvolumes.keys.sorted()[...]) { [self] in
            damagedRows = findings.found - findings.repaired
            checkObjects(from: options.listsData ? ListingPosition(0) : nil) { [self] in
                checkRanks(core.otherRanks) { [self] in
                    isFinished = true
                    done()
                }
            }
        }
    }

    private func checkRanks(_ ranks: Range<Int>, then done: @escaping () -> Void) {
        guard let rank = ranks.first else { return done() }
        guard !core.failedRanks.contains(rank) else {
            recordProblem("rank \(rank) was not checked: it has no server")
            return checkRanks(ranks.dropFirst(), then: done)
        }
        core.call(rank: rank, "fs check", options.arguments) { [self] result in
            guard result.errno != EINPROGRESS else { return checkRanks(ranks, then: done) }
            switch result.decoded(Findings.self) {
            case .failure(let error): recordProblem("rank \(rank) was not checked: \(error)")
            case .success(let reported):
                findings.inodes += reported.inodes
                (findings.found, findings.repaired) = (
                    findings.found + reported.found, findings.repaired + reported.repaired
                )
                findings.problems += reported.problems.prefix(max(0, Self.lineLimit - findings.problems.count))
            }
            checkRanks(ranks.dropFirst(), then: done)
        }
    }

    private func run(_ ids: ArraySlice<UInt32>, then done: @escaping () -> Void) {
        if let finished = subvolume { core.subvolumeWorker.scheduleJob(finished) }
        (subvolume, tally) = (ids.first, Tally())
        guard let id = ids.first else { return done() }
        var (checked, recorded): (Subvolume?, Usage) = (nil, Usage())
        core.perform { [self] _ in
            guard tree.subvolumes[id]?.state == .complete else { return }
            try tree.update(subvolume: id) {
                ($0.checkedGeneration, $0.generation) = ($0.generation + 1, $0.generation + 1)
            }
            (checked, recorded) = (tree.subvolumes[id], try tree.usage(of: id))
        } then: { [self] _ in
            guard let checked else { return run(ids.dropFirst(), then: done) }
            generation = checked.generation
            check(checked, recorded) { [self] error in
                if let error, tree.subvolumes[id]?.state == .complete {
                    recordProblem("the check of subvolume \(id) has stopped: \(error)")
                }
                run(ids.dropFirst(), then: done)
            }
        }
    }

    private func check(_ subvolume: Subvolume, _ recorded: Usage, then done: @escaping Completion) {
        let prefixes = [RowKey.Kind.entry, .inode].flatMap { kind in
            subvolume.ranges.map { RowKey.rows(kind, ofRange: $0) }
        }
        core.scheduler.scan(prefixes[...], at: generation) { [self] rows, next in
            // Keep the position outside the operation, so that a restart does not count a row twice.
            var rest = rows[...]
            core.perform { [self] _ in
                guard tree.subvolumes[subvolume.id]?.state == .complete else { throw FileError(ESTALE) }
                while let row = rest.first {
                    if RowKey.kind(of: row.key) == .entry {
                        try checkEntry(row, in: subvolume)
                    } else {
                        checkInode(row, in: subvolume)
                    }
                    rest.removeFirst()
                }
            } then: { [self] error in
                repairAll { next(error) }
            }
        } then: { [self] error in
            guard error == nil else { return done(error) }
            checkTotals(of: subvolume, recorded)
            repairAll { done(nil) }
        }
    }

    func recordProblem(_ line: String, _ repair: Repair? = nil) {
        findings.found += 1
        if findings.problems.count < Self.lineLimit { findings.problems.append(line) }
        if options.repairs, let repair { pendingRepairs.append(repair) }
    }

    private func repairAll(then done: @escaping () -> Void) {
        guard let repair = pendingRepairs.popLast() else { return done() }
        var isRepaired = false
        core.perform {
            isRepaired = try repair($0)
        } then: { [self] error in
            if error == nil, isRepaired { findings.repaired += 1 }
            repairAll(then: done)
        }
    }

    private func isUnchanged(_ key: Bytes) throws -> Bool {
        try core.store.value(of: key).map { FileTree.generation(of: $0) < generation } ?? false
    }

    /// Nil for an inode whose row is missing or cannot be decoded.
    private func inode(_ number: InodeNumber) throws -> Inode? {
        // Let a read error abort the check. Rows that cannot be read might still be intact, so they must not be
        // repaired.
        _ = try core.store.value(of: RowKey.inode(number))
        do { return try tree.inode(number, at: generation) } catch is FileError { return nil }
    }

    private func checkEntry(_ row: KeyValue, in subvolume: Subvolume) throws {
        let (directory, name) = (RowKey.owner(of: row.key), RowKey.name(ofEntry: row.key))
        let entry = try? tree.entry(of: directory, in: row.value)
        let isForeignRoot = entry.map { $0.inode.index == 1 && !subvolume.ranges.contains($0.inode.range) } ?? false
        let target = try entry.flatMap { isForeignRoot ? nil : try inode($0.inode) }
        guard let entry, target != nil || isForeignRoot, try inode(directory)?.isDirectory == true else {
            return recordProblem("the name '\(String(name))' in directory \(directory) has no inode, or no directory") {
                [self] operation in
                guard try isUnchanged(row.key) else { return false }
                try core.capabilities.require(.entries(of: directory), for: operation)
                try tree.set(name, in: directory, to: nil)
                return true
            }
        }
        let isDirectory = target?.isDirectory ?? true, counted = tally.contents[directory] ?? (0, 0)
        tally.contents[directory] = (
            counted.files + (isDirectory ? 0 : 1), counted.subdirectories + (isDirectory ? 1 : 0)
        )
        guard let target else { return }
        tally[names: entry.inode] += 1
        if isDirectory, target.parent != directory || target.name != name {
            tally.correctParents[entry.inode] = (directory, name.compacted())
        }
    }

    private func checkInode(_ row: KeyValue, in subvolume: Subvolume) {
        let number = RowKey.owner(of: row.key)
        findings.inodes += 1
        guard let inode = try? tree.inode(number, in: row.value) else {
            return recordProblem("inode \(number) cannot be read") { [self] _ in
                guard number != subvolume.root, try isUnchanged(row.key) else { return false }
                try tree.set(number, to: nil)
                return true
            }
        }
        (tally.usage.files, tally.usage.bytes) = (
            tally.usage.files + inode.usageContribution.files, tally.usage.bytes &+ inode.usageContribution.bytes
        )
        let names = number == subvolume.root ? 1 : tally[names: number]
        let (contents, correctParent) = (tally.contents[number] ?? (0, 0), tally.correctParents[number])
        // An inode with a link count of 0 is not an orphan: the file is still open, or is waiting to be purged.
        if names == 0, inode.links > 0 { tally.orphans.append(number) }
        var faults: [String] = []
        if names > 0, names != inode.links { faults.append("has \(names) name(s) but counts \(inode.links)") }
        if contents != (inode.files, inode.subdirectories) { faults.append("counts its entries wrongly") }
        if correctParent != nil { faults.append("records a wrong parent") }
        guard !faults.isEmpty else { return }
        recordProblem("inode \(number) " + faults.joined(separator: ", and ")) { [self] operation in
            guard try isUnchanged(row.key), !core.fileData.busyInodes.contains(number) else { return false }
            try core.capabilities.require(.entries(of: number), .links(of: number), for: operation)
            try core.change(number, at: inode.changed, by: operation) { inode in
                (inode.links, inode.files, inode.subdirectories) = (
                    names > 0 ? names : inode.links, contents.files, contents.subdirectories
                )
                if let correctParent { (inode.parent, inode.name) = correctParent }
            }
            return true
        }
    }

    private func checkTotals(of subvolume: Subvolume, _ recorded: Usage) {
        for number in tally.orphans {
            recordProblem("inode \(number) has no name") { [self] operation in
                guard try isUnchanged(RowKey.inode(number)) else { return false }
                let time = core.environment.wallNanoseconds
                let directory = try core.findOrCreateDirectory(
                    "lost+found", in: subvolume.root, like: Inode(mode: S_IFDIR | 0o700, uid: 0, gid: 0, time: time),
                    by: operation)
                let name = Bytes(number.description)
                guard try tree.entry(name, in: directory) == nil else { return false }
                try core.capabilities.require(.entries(of: directory), .links(of: number), for: operation)
                try core.change(number, at: time, by: operation) {
                    ($0.links, $0.parent, $0.otherLinks) = (1, .none, [])
                }
                try core.addEntry(name, in: directory, for: number, at: time, by: operation)
                return true
            }
        }
        let counted = tally.usage
        guard (counted.files, counted.bytes) != (recorded.files, recorded.bytes) else { return }
        recordProblem(
            "subvolume \(subvolume.id) counts \(recorded.files) files and \(recorded.bytes) bytes, but has \(counted.files) and \(counted.bytes)"
        ) { [self] _ in
            try tree.changeUsage(of: try tree.subvolume(of: subvolume.root)) { usage in
                (usage.files, usage.bytes) = (
                    usage.files &+ counted.files &- recorded.files, usage.bytes &+ counted.bytes &- recorded.bytes
                )
            }
            return true
        }
    }
}
