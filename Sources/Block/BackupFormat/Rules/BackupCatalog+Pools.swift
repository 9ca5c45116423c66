import Glibc
import Wire

/// The backups that a restore of a pool uses.
package struct PoolSelection: Sendable {
    package var backups: [StoredBackup] = []
    /// The groups whose images are all selected, from the same point in time.
    package var groups: [BackedUpGroup] = []
    /// Why images of the pool cannot be restored.
    package var failures: [BackupError] = []
    /// The number of missing images that have no entry of their own in `failures`.
    package var unlistedFailures = 0
    /// Why groups cannot be restored, although their images can.
    package var groupFailures: [BackupError] = []
    /// Messages that explain why backups were selected or skipped.
    package var notices: [String] = []
}

extension BackupCatalog {
    /// The alias that selects the newest run of a pool.
    package static let latestRun: Name = "latest"
    /// The suffix of backup names from a group's own schedule.
    package static let groupSuffix = "-group"

    /// Selects one backup for each image that the pool has ever had: the backup called `name`, or the newest if `name`
    /// is nil. `poolSpec` is a pool or a namespace.
    package func selection(in poolSpec: String, name: Name?, id: String?) throws -> PoolSelection {
        let own = restricted(to: poolSpec, id: id), found = name.map(own.run) ?? own
        guard !found.backups.isEmpty else { throw missing("an image in '\(poolSpec)'", name: name, id: id) }
        var selection = found.selectNewest(checksNewerDamage: name == nil, id: id)
        for image in own.imagesOutside(found) { selection.failures.append(missing("'\(image)'", name: name, id: id)) }
        selection.failures += unattributedDamage(in: poolSpec)
        if name == nil { selection.notices += noticesOfMoves(of: selection.backups, from: poolSpec) }
        // If no name was given, an image that is missing from the newest run uses an older backup.
        if let run = name ?? own.runNames(of: poolSpec).first {
            let part = own.run(run), older = name == nil ? own.imagesOutside(part).count : 0
            let named = name == nil ? unattributedDamage(in: poolSpec).count : selection.failures.count
            if case let missingCount = part.missingCount(in: poolSpec) - older, missingCount > named {
                selection.unlistedFailures = missingCount - named - 1
                selection.failures.append(Self.incompleteRunError(missingCount, run, poolSpec))
            }
        }
        return selection
    }

    /// Selects the backups of one run of a pool. `latestRun` stands for the newest run. But if the newest run is
    /// incomplete and the previous run is complete, the previous run is used.
    package func selection(in poolSpec: String, run wanted: Name, id: String?) throws -> PoolSelection {
        let own = restricted(to: poolSpec, id: id), runs = own.runNames(of: poolSpec)
        // Check completeness for the whole pool, because a run's image count includes all namespaces.
        let pool = String(poolSpec.prefix { $0 != "/" }), whole = restricted(to: pool, id: id)
        func isComplete(_ name: Name) -> Bool { whole.run(name).missingCount(in: pool) == 0 }
        let latest = runs.prefix(2).first(where: isComplete) ?? runs.first
        guard let name = wanted == Self.latestRun ? latest : wanted, case let found = own.run(name),
            let time = found.backups.map(\.head.time).min()
        else { throw missing("an image in '\(poolSpec)'", name: wanted == Self.latestRun ? nil : wanted, id: id) }
        var selection = found.selectNewest(checksNewerDamage: false, id: id)
        if wanted == Self.latestRun {
            selection.notices.append(
                "restoring the run '\(name)'" + (name == runs[0] ? "" : ", because '\(runs[0])' is not complete"))
        }
        // Without an image count, a removed image cannot be distinguished from a missing backup.
        let isCounted = found.backups.contains { $0.head.pool != nil } && (poolSpec == pool || isComplete(name))
        let previousRun = isCounted ? nil : runs.drop { $0 != name }.dropFirst().first
        let byImage = Dictionary(grouping: own.backups, by: \.head.image.name)
        for selected in selection.backups where wanted == Self.latestRun {
            try Self.requireNoFork(of: selected, among: byImage[selected.head.image.name] ?? [])
        }
        if wanted == Self.latestRun {
            selection.notices += noticesOfMoves(of: selection.backups, from: poolSpec)
            selection.notices += selection.backups.compactMap(newerDamage)
        }
        let clusters = Set(found.backups.map(\.chain.clusterID))
        let previous = own.backups.filter { clusters.contains($0.chain.clusterID) && $0.head.time < time }.map(
            \.head.time
        ).max()
        for image in own.imagesOutside(found) {
            let backups = byImage[image] ?? [], last = backups.max { $0.age < $1.age }
            // If an image has backups from both before and after the run, it existed during the run.
            let hasExisted =
                backups.contains { $0.head.time < time && $0.head.id == last?.head.id } && last?.head.time ?? 0 > time
            if hasExisted || backups.contains(where: { $0.head.name == previousRun }) {
                selection.failures.append(missing("'\(image)'", name: name, id: id))
            } else if let last, !clusters.contains(last.chain.clusterID), last.head.time > previous ?? .max,
                wanted == Self.latestRun
            {
                selection.failures.append(
                    BackupError(errno: ENOENT, "another cluster backs up '\(image)' meanwhile: restore it by its name"))
            } else if let last, last.head.backup.hasOwnSchedule(within: poolSpec) {
                // The pool's runs always skip this image, so its absence does not mean that it was removed.
                selection.failures.append(
                    BackupError(
                        errno: ENOENT,
                        "'\(image)' has a schedule of its own, and is not in this run: restore it by its name"))
            } else {
                selection.notices.append(
                    "'\(image)' is not in this run; its newest backup is '\(last?.head.name ?? "")'")
            }
        }
        if isCounted, isComplete(name) {
            selection.notices += unattributedDamage(in: poolSpec).map { "outside this run, \($0)" }
        } else {
            selection.failures += unattributedDamage(in: poolSpec)
        }
        if case let missingCount = found.missingCount(in: poolSpec), missingCount > selection.failures.count {
            selection.unlistedFailures = missingCount - selection.failures.count - 1
            selection.failures.append(Self.incompleteRunError(missingCount, name, poolSpec))
        }
        return selection
    }

    /// Names the images that have newer backups outside the pool.
    private func noticesOfMoves(of selected: [StoredBackup], from poolSpec: String) -> [String] {
        var outside = self
        outside.backups.removeAll { $0.head.image.name.dropping("\(poolSpec)/") != nil }
        return selected.compactMap(outside.noticeOfNewerBackup)
    }

    /// Throws if another cluster has backed up an image with this name during the same period, for example after a test
    /// restore.
    private static func requireNoFork(of selected: StoredBackup, among all: [StoredBackup]) throws {
        let own = all.filter { $0.head.id == selected.head.id }, since = own.map(\.head.time).min() ?? 0
        let others = all.filter { $0.chain.clusterID != selected.chain.clusterID && $0.head.time > since }
        try requireOneLineage(own + others, of: selected.head.image.name)
    }

    private static func incompleteRunError(_ count: Int, _ run: Name, _ poolSpec: String) -> BackupError {
        BackupError(
            errno: ENOENT,
            "the run '\(run)' lacks \(count) of the images that '\(poolSpec)' had: 'nacre backup ls' shows their older backups"
        )
    }

    /// The names of the runs, the newest first. Runs of single namespaces are used only if no run covers all of
    /// `poolSpec`.
    private func runNames(of poolSpec: String) -> [Name] {
        let marked = backups.filter { $0.head.pool != nil || $0.head.run?.schedule == "pool" }
        let whole = marked.filter { !$0.head.backup.isOfNamespace(within: poolSpec) }
        return Dictionary(grouping: [whole, marked].first { !$0.isEmpty } ?? backups, by: \.head.name)
            .map { (Self.startTime(of: $1.map(\.head)), $0) }.sorted(by: >).map(\.1)
    }

    /// The start time of a run. Ignores backups from an earlier run with the same name.
    private static func startTime(of run: [BackupHead]) -> UInt64 {
        let times = Dictionary(run.map { ($0.image.name, $0.time) }, uniquingKeysWith: max).values.sorted()
        return times.suffix(max(1, run.max { $0.time < $1.time }?.pool?.images ?? .max)).first ?? 0
    }

    private func restricted(to poolSpec: String, id: String?) -> BackupCatalog {
        var found = matching(id: id)
        found.backups.removeAll { $0.head.image.name.dropping("\(poolSpec)/") == nil }
        return found
    }

    private func run(_ name: Name) -> BackupCatalog {
        var found = self
        found.backups = backups.filter { $0.head.name == name || $0.head.name == Name(name.text + Self.groupSuffix) }
        return found
    }

    /// The number of images that are missing from this run. For a namespace, the image count of a whole pool is
    /// ignored.
    private func missingCount(in poolSpec: String) -> Int {
        let counted = backups.filter {
            $0.head.pool.map { Name("\($0.name)/").dropping("\(poolSpec)/") != nil } ?? false
        }
        return Dictionary(grouping: counted, by: \.head.pool?.name).values.reduce(0) { sum, part in
            let expected = part.compactMap(\.head.pool?.images).min() ?? 0
            return sum + max(0, expected - Set(part.map(\.head.image.name)).count)
        }
    }

    /// The images of this catalog that have no backup in `part`, even under another name.
    private func imagesOutside(_ part: BackupCatalog) -> [Name] {
        let (ids, names) = (Set(part.backups.map(\.head.id)), Set(part.backups.map(\.head.image.name)))
        return lastNames.filter { !names.contains($0.image) && !ids.contains($0.id ?? "") }.map(\.image)
    }

    /// Errors for the images that have only damaged backups. One whose manifest is unreadable may belong to any pool.
    private func unattributedDamage(in poolSpec: String) -> [BackupError] {
        damaged.filter { broken in
            !backups.contains { $0.chain.isOfSameImage(as: broken.chain) }
                && broken.head.map { $0.image.name.dropping("\(poolSpec)/") != nil } ?? true
        }.map {
            $0.error.withContext("backup '\($0.name)' of '\(image(of: $0))' is not restored")
        }
    }

    /// Selects the newest backup of each image, and a consistent set for each group. With `checksNewerDamage`, an image fails
    /// if a damaged backup may be newer.
    private func selectNewest(checksNewerDamage: Bool, id: String?) -> PoolSelection {
        var (selection, selected) = (PoolSelection(), [Name: StoredBackup]())
        var catalog = self
        if !checksNewerDamage { catalog.damaged = [] }
        for (image, onlyID) in lastNames {
            do { selected[image] = try catalog.backup(of: image, name: nil, id: onlyID ?? id) } catch {
                selection.failures.append(error as? BackupError ?? .invalid("\(error)"))
            }
        }
        let membership = selected.compactMapValues { $0.head.group?.name ?? $0.head.memberOf }
        for group in Set(membership.values).sorted() {
            do {
                let members = try catalog.backups(ofGroup: group, name: nil, id: id).filter {
                    membership[$0.head.image.name] == group
                }
                for member in members where selected[member.head.image.name] != member {
                    selection.notices.append("\(member) is used, because it is of one moment with its group")
                    selected[member.head.image.name] = member
                }
                selection.groups.append(BackedUpGroup(name: group, images: members.map(\.head.image.name)))
            } catch {
                selection.groupFailures.append(
                    BackupError(errno: EIO, "the images of group '\(group)' are not of one moment: \(error)"))
            }
        }
        selection.backups = selected.sorted { $0.key < $1.key }.map(\.value)
        return selection
    }
}

extension BackupSubject {
    /// True if the run of this backup has covered only one namespace of the pool.
    fileprivate func isOfNamespace(within poolSpec: String) -> Bool { pool?.name.dropping("\(poolSpec)/") != nil }

    fileprivate func hasOwnSchedule(within poolSpec: String) -> Bool {
        run.map { $0.schedule != "pool" || isOfNamespace(within: poolSpec) } ?? false
    }
}
