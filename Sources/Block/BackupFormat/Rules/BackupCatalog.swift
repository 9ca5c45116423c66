import Glibc
import Wire

/// A backup at a target.
package struct StoredBackup: Hashable, Sendable, CustomStringConvertible {
    package var chain: ChainName
    package var attempt: Attempt
    package var head: BackupHead

    package var description: String { "backup '\(head.name)' of '\(head.image.name)'" }

    /// Orders the backups of different images. If the times are equal, a successor comes after its origin.
    var age: (UInt64, Int, String) { (head.time, head.origins?.count ?? 0, head.id) }
}

/// A backup whose commit or manifest cannot be read.
package struct DamagedBackup: Hashable, Sendable {
    package var chain: ChainName
    package var number: UInt64
    package var error: BackupError
    /// Nil if the head is unreadable.
    var head: BackupHead?

    /// The name for commands. It is generated if the real name is unreadable.
    package var name: Name { head?.name ?? Name("\(Self.namePrefix)\(chain.id)-\(number)") }
    package static let namePrefix = "damaged-"

    /// The health finding that reports this backup.
    package func finding(of image: Name, at target: BackupTarget) -> BackupFinding {
        BackupFinding(
            .damagedManifest,
            "backup '\(name)' of '\(image)' at \(target.label): \(error); no space is freed until it is removed with "
                + "`nacre backup rm TARGET \(image) --at \(name)`")
    }
}

/// The backups of a target, or some of them.
package struct BackupCatalog: Sendable {
    /// Sorted by id, and then oldest first.
    package var backups: [StoredBackup] = []
    package var damaged: [DamagedBackup] = []
    /// The manifests after the last commit of their chain. See `BackupTarget.settledCatalog`.
    var uncommitted: [DamagedBackup] = []
    /// The target's display name for messages.
    let label: String

    /// The name of a damaged backup's image, taken from its head or from readable backups; otherwise
    /// `unknown/IMAGE-ID`.
    package func image(of backup: DamagedBackup) -> Name {
        backup.head?.image.name ?? backups.last { $0.chain.isOfSameImage(as: backup.chain) }?.head.image.name
            ?? Name("unknown/\(backup.chain.imageID)")
    }

    /// Filters the backups by image, backup name and id. A nil filter matches all. `id` is a prefix of `BackupHead.id`,
    /// a full image id, or a full cluster id.
    package func matching(image: Name? = nil, name: Name? = nil, id: String? = nil) -> BackupCatalog {
        func isNamed(_ chain: ChainName) -> Bool { id == nil || id == chain.imageID || id == chain.clusterID }
        func hasID(_ backup: StoredBackup) -> Bool { isNamed(backup.chain) || backup.head.id.hasPrefix(id ?? "") }
        var found = self
        found.backups = backups.filter {
            (image == nil || $0.head.image.name == image) && (name == nil || $0.head.name == name) && hasID($0)
        }
        found.damaged = damaged.filter { broken in
            (image == nil || self.image(of: broken) == image) && (name == nil || broken.name == name)
                && (isNamed(broken.chain) || broken.head?.id.hasPrefix(id ?? "") == true
                    || backups.contains { $0.chain.isOfSameImage(as: broken.chain) && hasID($0) })
        }
        return found
    }

    /// The backups of one image, optionally filtered by backup name. Throws if none match, or if the image name is
    /// ambiguous.
    package func backupsOfOneImage(_ image: Name, name: Name?, id: String?) throws -> BackupCatalog {
        let found = try requireMatches(image, name: name, id: id)
        try Self.requireOneID(found.backups, of: image)
        return found
    }

    private func requireMatches(_ image: Name, name: Name?, id: String?) throws -> BackupCatalog {
        let found = matching(image: image, name: name, id: id)
        guard !found.backups.isEmpty || !found.damaged.isEmpty else {
            throw missing("'\(image)'", name: name, id: id)
        }
        return found
    }

    /// Throws unless these backups are of one image and its successors: restored and migrated images, and copies in a
    /// mirror.
    static func requireOneLineage(_ backups: [StoredBackup], of image: Name) throws {
        // Equal image ids do not prove a common lineage, because a copy of the cluster has the same ids.
        let named = Set(backups.flatMap { $0.head.origins ?? [] })
        var rest = Dictionary(grouping: backups, by: \.head.id).map { id, own in
            Set([id] + own.flatMap { $0.head.origins ?? [] } + own.map(\.chain.imageID).filter(named.contains))
        }
        var lineage = rest.popLast() ?? []
        while let index = rest.firstIndex(where: { !$0.isDisjoint(with: lineage) }) {
            lineage.formUnion(rest.remove(at: index))
        }
        // If the original image has newer backups than its restored copy, their histories have forked.
        let lastTimes = Dictionary(backups.map { ($0.head.id, $0.head.time) }, uniquingKeysWith: max)
        let isForked = backups.contains { backup in
            backup.head.origins?.contains { lastTimes[$0] ?? 0 > backup.head.time } ?? false
        }
        if !rest.isEmpty || isForked { try requireOneID(backups, of: image) }
    }

    private static func requireOneID(_ backups: [StoredBackup], of image: Name) throws {
        let newest = Dictionary(backups.map { ($0.head.id, $0) }) { $1 }.values.sorted { $0.head.id < $1.head.id }
        guard newest.count > 1 else { return }
        let candidates = newest.map { "\($0.head.id) (cluster \($0.chain.clusterID), newest backup '\($0.head.name)')" }
        throw BackupError.invalid(
            "\(newest.count) images named '\(image)' have backups: choose one with --image-id: "
                + candidates.joined(separator: ", "))
    }

    /// The ENOENT error for a backup that was not found.
    package func missing(_ subject: String, name: Name?, id: String?) -> BackupError {
        let what = "backup" + (name.map { " '\($0)'" } ?? "") + " of \(subject)" + (id.map { " with id \($0)" } ?? "")
        let unknown = damaged.isEmpty ? "" : ", unless it is one of \(damaged.count) that are damaged"
        return BackupError(errno: ENOENT, "\(label) has no \(what)\(unknown): see 'nacre backup ls'")
    }

    /// The image's backup with this name, or its newest backup if `name` is nil. Throws if a damaged backup might be
    /// newer than the result.
    package func backup(of image: Name, name: Name?, id: String?) throws -> StoredBackup {
        let found = try requireMatches(image, name: name, id: id)
        try Self.requireOneLineage(found.backups, of: image)
        let states = Dictionary(grouping: found.backups, by: \.head.id).values.compactMap(Self.backupWithNewestData)
        guard let newest = states.max(by: { $0.age < $1.age }) else {
            throw found.damaged[0].error.withContext("backup '\(found.damaged[0].name)' of '\(image)'")
        }
        if name == nil { try requireNoNewerDamage(than: newest) }
        return newest
    }

    /// The backup with the image's most recent data. A later backup of an older snapshot does not count.
    private static func backupWithNewestData(of backups: [StoredBackup]) -> StoredBackup? {
        backups.reduce(nil) { newest, next in
            guard let newest, let taken = next.head.snapshotTime else { return next }
            return taken < newest.head.snapshotTime ?? newest.head.time ? newest : next
        }
    }

    /// The names of the images that have backups. A renamed image is listed only under its latest name.
    /// The id is nil if several images have the name.
    package var lastNames: [(image: Name, id: String?)] {
        let last = Dictionary(backups.map { ($0.head.id, $0.head.image.name) }) { $1 }
        return Dictionary(last.map { ($0.value, Optional($0.key)) }) { _, _ in nil }.sorted { $0.key < $1.key }
            .map { ($0.key, $0.value) }
    }

    private func requireNoNewerDamage(than backup: StoredBackup) throws {
        guard let text = newerDamage(than: backup) else { return }
        throw BackupError.damaged("\(text): name another with --at, such as '\(backup.head.name)'")
    }

    /// Describes a damaged backup of the same image that may be newer, if there is one.
    func newerDamage(than backup: StoredBackup) -> String? {
        func mayBeNewer(_ broken: DamagedBackup) -> Bool {
            guard broken.chain.isOfSameImage(as: backup.chain) else {
                return broken.head.map { $0.image.name == backup.head.image.name && $0.time >= backup.head.time }
                    ?? false
            }
            guard broken.chain != backup.chain else { return broken.number >= backup.attempt.number }
            // An image's chains do not overlap in time, so one readable backup is enough to order two chains.
            return !backups.contains { $0.chain == broken.chain && $0.head.sequence < backup.head.sequence }
        }
        return damaged.first(where: mayBeNewer).map {
            "backup '\($0.name)' of '\(backup.head.image.name)' may be the newest, and \($0.error)"
        }
    }

    /// The backup with the most recent data of the same image, also after a rename or a migration. Nil if that is
    /// `backup` itself.
    func newerBackup(than backup: StoredBackup) -> StoredBackup? {
        let later = backups.filter { $0.head.id == backup.head.id && $0.head.sequence > backup.head.sequence }
        let migrated = backups.filter {
            $0.head.origins?.contains(backup.chain.imageID) == true && $0.head.time >= backup.head.time
        }
        let newest = Self.backupWithNewestData(of: [backup] + later + migrated)
        return newest == backup ? nil : newest
    }

    /// Tells the user that a backup, which was chosen as the newest, is not the last state of its image.
    package func noticeOfNewerBackup(than backup: StoredBackup) -> String? {
        guard let newer = newerBackup(than: backup)?.head else { return nil }
        let image = backup.head.image.name
        return newer.image.name == image
            ? "'\(image)' has the newer backup '\(newer.name)'"
            : "'\(image)' has newer backups as '\(newer.image.name)'"
    }

    /// A consistent set of backups of all images in a group: the set with this name, or else the newest.
    package func backups(ofGroup group: Name, name: Name?, id: String?) throws -> [StoredBackup] {
        let all = matching(name: name).backups.filter { $0.head.group?.name == group }
        let selected = Set(matching(name: name, id: id).backups.map(\.head.token))
        let sets = Dictionary(grouping: all.filter { selected.contains($0.head.token) }, by: \.head.token).values.map {
            Dictionary($0.map { ($0.head.image.name, $0) }) { $1 }.sorted { $0.key < $1.key }.map(\.value)
        }.sorted { ($0[0].head.time, $0[0].head.sequence) < ($1[0].head.time, $1[0].head.sequence) }
        let complete = sets.filter { $0.count == $0[0].head.group?.images.count }
        guard let newest = complete.last else {
            guard let partial = sets.last else { throw missing("group '\(group)'", name: name, id: id) }
            let missingImage = partial[0].head.group?.images.first { image in
                !partial.contains { $0.head.image.name == image }
            }
            throw BackupError.damaged(
                "backup '\(partial[0].head.name)' of group '\(group)' lacks '\(missingImage ?? "")': choose another with "
                    + "--at, or restore its images one by one")
        }
        for member in newest {
            let image = member.head.image.name
            try Self.requireOneLineage(complete.joined().filter { $0.head.image.name == image }, of: image)
            if name == nil { try requireNoNewerDamage(than: member) }
        }
        return newest
    }
}
