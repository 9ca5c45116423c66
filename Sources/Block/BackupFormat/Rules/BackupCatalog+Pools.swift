import Glibc
import Wire

/// The backups that a restore of a pool uses.
package struct PoolSelection: Sendable {
    package var backups: [StoredBackup] = []
    /// The groups whose images are all among them, at one moment.
    package var groups: [BackedUpGroup] = []
    /// Why images of the pool cannot be restored.
    package var failures: [BackupError] = []
    /// How many more images are missing than `failures` has lines.
    package var unnamed = 0
    /// Why groups cannot be restored, although their images can.
    package var groupFailures: [BackupError] = []
    /// Sentences about what is left out, or chosen, on purpose.
    package var notes: [String] = []
}

extension BackupCatalog {
    /// The name of the newest run of a pool.
    package static let latestRun: Name = "latest"
    /// What a group's own schedule adds to the name of a run.
    package static let groupSuffix = "-group"

    /// The newest backup of each image that a pool has ever had, or the one with this name. `place` is a pool or a
    /// namespace.
    package func selection(in place: String, name: Name?, id: String?) throws -> PoolSelection {
        let own = inside(place, id: id), found = name.map(own.run) ?? own
        guard !found.backups.isEmpty else { throw missing("an image in '\(place)'", name: name, id: id) }
        var selection = found.newest(hasNewest: name == nil, id: id)
        for image in own.imagesOutside(found) { selection.failures.append(missing("'\(image)'", name: name, id: id)) }
        selection.failures += unattributedDamage
        // Without a name, older backups replace those that the newest run lacks.
        if let run = name ?? own.runs(of: place).first {
            let part = own.run(run), older = name == nil ? own.imagesOutside(part).count : 0
            let named = name == nil ? unattributedDamage.count : selection.failures.count
            if case let deficit = part.deficit(in: place) - older, deficit > named {
                selection.unnamed = deficit - named - 1
                selection.failures.append(Self.lacks(deficit, run, place))
            }
        }
        return selection
    }

    /// The backups of one run of a pool. `latestRun` stands for the newest one, or the one before if only that is complete.
    package func selection(in place: String, run wanted: Name, id: String?) throws -> PoolSelection {
        let own = inside(place, id: id), runs = own.runs(of: place)
        // A run of the whole pool has one count for all its namespaces.
        let pool = String(place.prefix { $0 != "/" }), whole = inside(pool, id: id)
        func isComplete(_ name: Name) -> Bool { whole.run(name).deficit(in: pool) == 0 }
        let latest = runs.prefix(2).first(where: isComplete) ?? runs.first
        guard let name = wanted == Self.latestRun ? latest : wanted, case let found = own.run(name),
            let time = found.backups.map(\.head.time).min()
        else { throw missing("an image in '\(place)'", name: wanted == Self.latestRun ? nil : wanted, id: id) }
        var selection = found.newest(hasNewest: false, id: id)
        if wanted == Self.latestRun {
            selection.notes.append(
                "restoring the run '\(name)'" + (name == runs[0] ? "" : ", because '\(runs[0])' is not complete"))
        }
        // Without a count, an image of the run before may have been removed, or may be missing.
        let isCounted = found.backups.contains { $0.head.pool != nil } && (place == pool || isComplete(name))
        let unsureSince = isCounted ? nil : runs.drop { $0 != name }.dropFirst().first
        let byImage = Dictionary(grouping: own.backups, by: \.head.image.name)
        for chosen in selection.backups where wanted == Self.latestRun {
            try Self.requireNoRival(of: chosen, among: byImage[chosen.head.image.name] ?? [])
        }
        let newest = Dictionary(backups.map { ($0.head.id, $0.head.image.name) }) { $1 }
        for chosen in selection.backups where wanted == Self.latestRun {
            guard let now = newest[chosen.head.id], now.dropping("\(place)/") == nil else { continue }
            selection.notes.append("'\(chosen.head.image.name)' has newer backups as '\(now)'")
        }
        let clusters = Set(found.backups.map(\.chain.clusterID))
        let previous = own.backups.filter { clusters.contains($0.chain.clusterID) && $0.head.time < time }.map(
            \.head.time
        ).max()
        for image in own.imagesOutside(found) {
            let backups = byImage[image] ?? [], last = backups.max { $0.age < $1.age }
            // An image with earlier and later backups has existed at the time of the run.
            let hasExisted =
                backups.contains { $0.head.time < time && $0.head.id == last?.head.id } && last?.head.time ?? 0 > time
            if hasExisted || backups.contains(where: { $0.head.name == unsureSince }) {
                selection.failures.append(missing("'\(image)'", name: name, id: id))
            } else if let last, !clusters.contains(last.chain.clusterID), last.head.time > previous ?? .max,
                wanted == Self.latestRun
            {
                selection.failures.append(
                    BackupError(errno: ENOENT, "another cluster backs up '\(image)' meanwhile: restore it by its name"))
            } else if let last, last.head.backup.hasOwnSchedule(within: place) {
                // The runs of the pool skip it, so they do not tell whether it was removed.
                selection.failures.append(
                    BackupError(
                        errno: ENOENT,
                        "'\(image)' has a schedule of its own, and is not in this run: restore it by its name"))
            } else {
                selection.notes.append("'\(image)' is not in this run; its newest backup is '\(last?.head.name ?? "")'")
            }
        }
        if isCounted, isComplete(name) {
            selection.notes += unattributedDamage.map { "outside this run, \($0)" }
        } else {
            selection.failures += unattributedDamage
        }
        if case let deficit = found.deficit(in: place), deficit > selection.failures.count {
            selection.unnamed = deficit - selection.failures.count - 1
            selection.failures.append(Self.lacks(deficit, name, place))
        }
        return selection
    }

    /// Throws if another cluster has backed up an image of this name at the same time, as one for a trial restore may.
    private static func requireNoRival(of chosen: StoredBackup, among all: [StoredBackup]) throws {
        let own = all.filter { $0.head.id == chosen.head.id }, since = own.map(\.head.time).min() ?? 0
        let others = all.filter { $0.chain.clusterID != chosen.chain.clusterID && $0.head.time > since }
        try requireOneLineage(own + others, of: chosen.head.image.name)
    }

    private static func lacks(_ count: Int, _ run: Name, _ place: String) -> BackupError {
        BackupError(
            errno: ENOENT,
            "the run '\(run)' lacks \(count) of the images that '\(place)' had: 'nacre backup ls' shows their older backups"
        )
    }

    /// The names of the runs, the newest first. A run of one namespace counts only if the whole place has none.
    private func runs(of place: String) -> [Name] {
        let marked = backups.filter { $0.head.pool != nil || $0.head.run?.schedule == "pool" }
        let whole = marked.filter { !$0.head.backup.isOfNamespace(within: place) }
        return Dictionary(grouping: [whole, marked].first { !$0.isEmpty } ?? backups, by: \.head.name)
            .map { (Self.start(of: $1.map(\.head)), $0) }.sorted(by: >).map(\.1)
    }

    /// When a run began. If its name was used before, by images that have been replaced since, their backups do not count.
    private static func start(of run: [BackupHead]) -> UInt64 {
        let times = Dictionary(run.map { ($0.image.name, $0.time) }, uniquingKeysWith: max).values.sorted()
        return times.suffix(max(1, run.max { $0.time < $1.time }?.pool?.images ?? .max)).first ?? 0
    }

    private func inside(_ place: String, id: String?) -> BackupCatalog {
        var found = matching(id: id)
        found.backups.removeAll { $0.head.image.name.dropping("\(place)/") == nil }
        return found
    }

    private func run(_ name: Name) -> BackupCatalog {
        var found = self
        found.backups = backups.filter { $0.head.name == name || $0.head.name == Name(name.text + Self.groupSuffix) }
        return found
    }

    /// How many images one run should have, and has not. The count of a whole pool says nothing about one namespace.
    private func deficit(in place: String) -> Int {
        let counted = backups.filter { $0.head.pool.map { Name("\($0.name)/").dropping("\(place)/") != nil } ?? false }
        return Dictionary(grouping: counted, by: \.head.pool?.name).values.reduce(0) { sum, part in
            let expected = part.compactMap(\.head.pool?.images).min() ?? 0
            return sum + max(0, expected - Set(part.map(\.head.image.name)).count)
        }
    }

    /// The images that have no backup in a part of this catalog, under any name.
    private func imagesOutside(_ part: BackupCatalog) -> [Name] {
        let (ids, names) = (Set(part.backups.map(\.head.id)), Set(part.backups.map(\.head.image.name)))
        return lastNames.filter { !names.contains($0.image) && !ids.contains($0.id ?? "") }.map(\.image)
    }

    /// A damaged manifest tells neither its pool nor its name, so without other backups it may belong to any pool.
    private var unattributedDamage: [BackupError] {
        damaged.filter { broken in !backups.contains { $0.chain.isOfSameImage(as: broken.chain) } }.map {
            $0.error.about("backup '\($0.name)' of '\(image(of: $0))' is not restored")
        }
    }

    /// The newest backup of each image, and those of a group at one moment. `hasNewest` is false if the catalog has only
    /// the backups of one name, so that later damage does not matter.
    private func newest(hasNewest: Bool, id: String?) -> PoolSelection {
        var (selection, chosen) = (PoolSelection(), [Name: StoredBackup]())
        var catalog = self
        if !hasNewest { catalog.damaged = [] }
        for (image, onlyID) in lastNames {
            do { chosen[image] = try catalog.backup(of: image, name: nil, id: onlyID ?? id) } catch {
                selection.failures.append(error as? BackupError ?? .invalid("\(error)"))
            }
        }
        let membership = chosen.compactMapValues { $0.head.group?.name ?? $0.head.memberOf }
        for group in Set(membership.values).sorted() {
            do {
                let members = try catalog.backups(ofGroup: group, name: nil, id: id).filter {
                    membership[$0.head.image.name] == group
                }
                for member in members where chosen[member.head.image.name] != member {
                    selection.notes.append("\(member) is used, because it is of one moment with its group")
                    chosen[member.head.image.name] = member
                }
                selection.groups.append(BackedUpGroup(name: group, images: members.map(\.head.image.name)))
            } catch {
                selection.groupFailures.append(
                    BackupError(errno: EIO, "the images of group '\(group)' are not of one moment: \(error)"))
            }
        }
        selection.backups = chosen.sorted { $0.key < $1.key }.map(\.value)
        return selection
    }
}

extension BackupSubject {
    /// True if the run of this backup has covered only one namespace of the place.
    fileprivate func isOfNamespace(within place: String) -> Bool { pool?.name.dropping("\(place)/") != nil }

    fileprivate func hasOwnSchedule(within place: String) -> Bool {
        run.map { $0.schedule != "pool" || isOfNamespace(within: place) } ?? false
    }
}
