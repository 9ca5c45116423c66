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

/// A number of a chain whose commit or manifest cannot be read.
package struct DamagedBackup: Hashable, Sendable {
    package var chain: ChainName
    package var number: UInt64
    package var error: BackupError

    /// What users call it, because its own name is not known.
    package var name: Name { Name("\(Self.namePrefix)\(chain.id)-\(number)") }
    package static let namePrefix = "damaged-"

    /// `image` is the name of its image.
    package func finding(of image: Name, at target: BackupTarget) -> BackupFinding {
        BackupFinding(
            .damagedManifest,
            "backup '\(name)' of '\(image)' at \(target.label): \(error); no space is freed until it is removed with "
                + "`nacre backup rm TARGET \(image) --at \(name)`")
    }
}

/// The backups of a target, or some of them.
package struct BackupCatalog: Sendable {
    /// Those with one id are in order, the oldest first.
    package var backups: [StoredBackup] = []
    package var damaged: [DamagedBackup] = []
    /// The target in messages.
    let label: String

    /// The name of a damaged backup's image, if other backups tell it; otherwise `unknown/IMAGE-ID`.
    package func image(of backup: DamagedBackup) -> Name {
        backups.last { $0.chain.isOfSameImage(as: backup.chain) }?.head.image.name
            ?? Name("unknown/\(backup.chain.imageID)")
    }

    /// The backups of an image, with a name, and with an id. The id may be abbreviated, or be that of the image or its
    /// cluster.
    package func matching(image: Name? = nil, name: Name? = nil, id: String? = nil) -> BackupCatalog {
        func isNamed(_ chain: ChainName) -> Bool { id == nil || id == chain.imageID || id == chain.clusterID }
        func hasID(_ backup: StoredBackup) -> Bool { isNamed(backup.chain) || backup.head.id.hasPrefix(id ?? "") }
        var found = self
        found.backups = backups.filter {
            (image == nil || $0.head.image.name == image) && (name == nil || $0.head.name == name) && hasID($0)
        }
        found.damaged = damaged.filter { broken in
            (image == nil || self.image(of: broken) == image) && (name == nil || broken.name == name)
                && (isNamed(broken.chain) || backups.contains { $0.chain.isOfSameImage(as: broken.chain) && hasID($0) })
        }
        return found
    }

    /// The backups of one image with a name, or all. Throws if there are none, or if several images had that name.
    package func ofOneImage(_ image: Name, name: Name?, id: String?) throws -> BackupCatalog {
        let found = try existing(image, name: name, id: id)
        try Self.requireOneID(found.backups, of: image)
        return found
    }

    private func existing(_ image: Name, name: Name?, id: String?) throws -> BackupCatalog {
        let found = matching(image: image, name: name, id: id)
        guard !found.backups.isEmpty || !found.damaged.isEmpty else {
            throw missing("'\(image)'", name: name, id: id)
        }
        return found
    }

    /// Throws unless these backups are of one image and its successors: restored and migrated images, and copies in a mirror.
    static func requireOneLineage(_ backups: [StoredBackup], of image: Name) throws {
        // Equal ids of images alone connect nothing, because a copy of a cluster has them too.
        let named = Set(backups.flatMap { $0.head.origins ?? [] })
        var rest = Dictionary(grouping: backups, by: \.head.id).map { id, own in
            Set([id] + own.flatMap { $0.head.origins ?? [] } + own.map(\.chain.imageID).filter(named.contains))
        }
        var lineage = rest.popLast() ?? []
        while let index = rest.firstIndex(where: { !$0.isDisjoint(with: lineage) }) {
            lineage.formUnion(rest.remove(at: index))
        }
        // An origin that goes on after its restore was not replaced: the restore was a trial.
        let lastTimes = Dictionary(backups.map { ($0.head.id, $0.head.time) }, uniquingKeysWith: max)
        let isForked = backups.contains { backup in
            backup.head.origins?.contains { lastTimes[$0] ?? 0 > backup.head.time } ?? false
        }
        if !rest.isEmpty || isForked { try requireOneID(backups, of: image) }
    }

    private static func requireOneID(_ backups: [StoredBackup], of image: Name) throws {
        let newest = Dictionary(backups.map { ($0.head.id, $0) }) { $1 }.values.sorted { $0.head.id < $1.head.id }
        guard newest.count > 1 else { return }
        let choices = newest.map { "\($0.head.id) (cluster \($0.chain.clusterID), newest backup '\($0.head.name)')" }
        throw BackupError.invalid(
            "\(newest.count) images named '\(image)' have backups: choose one with --image-id: "
                + choices.joined(separator: ", "))
    }

    /// The error for something that has no such backup.
    package func missing(_ subject: String, name: Name?, id: String?) -> BackupError {
        let what = "backup" + (name.map { " '\($0)'" } ?? "") + " of \(subject)" + (id.map { " with id \($0)" } ?? "")
        let unknown = damaged.isEmpty ? "" : ", unless it is one of \(damaged.count) that are damaged"
        return BackupError(errno: ENOENT, "\(label) has no \(what)\(unknown): see 'nacre backup ls'")
    }

    /// The backup of an image with a name, or the one with its newest state. Throws if a damaged one may be newer.
    package func backup(of image: Name, name: Name?, id: String?) throws -> StoredBackup {
        let found = try existing(image, name: name, id: id)
        try Self.requireOneLineage(found.backups, of: image)
        let states = Dictionary(grouping: found.backups, by: \.head.id).values.compactMap(Self.newestState)
        guard let newest = states.max(by: { $0.age < $1.age }) else {
            throw found.damaged[0].error.about("backup '\(found.damaged[0].name)' of '\(image)'")
        }
        if name == nil { try requireNoNewerDamage(than: newest) }
        return newest
    }

    /// The last of one image's backups, apart from those of a snapshot that is older than what an earlier one shows.
    private static func newestState(of backups: [StoredBackup]) -> StoredBackup? {
        backups.reduce(nil) { newest, next in
            guard let newest, let taken = next.head.snapshotTime else { return next }
            return taken < newest.head.snapshotTime ?? newest.head.time ? newest : next
        }
    }

    /// The names of the images that have backups. One that was renamed counts only with the name of its last backup.
    /// The id is nil if several images have the name.
    package var lastNames: [(image: Name, id: String?)] {
        let last = Dictionary(backups.map { ($0.head.id, $0.head.image.name) }) { $1 }
        return Dictionary(last.map { ($0.value, Optional($0.key)) }) { _, _ in nil }.sorted { $0.key < $1.key }
            .map { ($0.key, $0.value) }
    }

    private func requireNoNewerDamage(than backup: StoredBackup) throws {
        for broken in damaged where broken.chain.isOfSameImage(as: backup.chain) {
            // Chains follow each other, so any readable backup tells the place of its chain.
            let isOlder =
                broken.chain == backup.chain
                ? broken.number < backup.attempt.number
                : backups.contains { $0.chain == broken.chain && $0.head.sequence < backup.head.sequence }
            guard !isOlder else { continue }
            throw BackupError.damaged(
                "backup '\(broken.name)' of '\(backup.head.image.name)' may be the newest, and \(broken.error): name "
                    + "another with --at, such as '\(backup.head.name)'")
        }
    }

    /// The backups that show all images of a group at one moment: those with a name, or the newest.
    package func backups(ofGroup group: Name, name: Name?, id: String?) throws -> [StoredBackup] {
        let all = matching(name: name).backups.filter { $0.head.group?.name == group }
        let chosen = Set(matching(name: name, id: id).backups.map(\.head.token))
        let moments = Dictionary(grouping: all.filter { chosen.contains($0.head.token) }, by: \.head.token).values.map {
            Dictionary($0.map { ($0.head.image.name, $0) }) { $1 }.sorted { $0.key < $1.key }.map(\.value)
        }.sorted { ($0[0].head.time, $0[0].head.sequence) < ($1[0].head.time, $1[0].head.sequence) }
        let complete = moments.filter { $0.count == $0[0].head.group?.images.count }
        guard let newest = complete.last else {
            guard let partial = moments.last else { throw missing("group '\(group)'", name: name, id: id) }
            let lacking = partial[0].head.group?.images.first { image in
                !partial.contains { $0.head.image.name == image }
            }
            throw BackupError.damaged(
                "backup '\(partial[0].head.name)' of group '\(group)' lacks '\(lacking ?? "")': choose another with "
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

extension BackupTarget {
    /// All backups. Throws if the share is not mounted, or if the key or the credentials give none of them.
    package func catalog() async throws -> BackupCatalog {
        let chains = try await chains()
        if chains.isEmpty { _ = try await marker() }
        let catalog = try await catalog(of: chains)
        if catalog.backups.isEmpty, let refused = catalog.damaged.first(where: { $0.error.kind != .damaged }) {
            throw refused.error.about(label)
        }
        return catalog
    }

    func catalog(of chains: [ChainName]) async throws -> BackupCatalog {
        var catalog = BackupCatalog(label: label)
        let width = max(1, environment.width / max(1, chains.count))
        try await pipeline(chains, width: environment.width) {
            try await self[$0].catalog(width: width)
        } take: { _, part in
            catalog.backups += part.backups
            catalog.damaged += part.damaged
        }
        catalog.backups.sort { ($0.head.id, $0.head.sequence) < ($1.head.id, $1.head.sequence) }
        return catalog
    }
}

extension Chain {
    /// A backup exists if its commit and the manifest of that attempt do.
    fileprivate func catalog(width: Int) async throws -> BackupCatalog {
        var highest = try await highest()
        while true {
            var catalog = BackupCatalog(label: target.label)
            try await pipeline(try await numbers(upTo: highest).map(\.number), width: width) {
                [highest] number -> Result<StoredBackup?, BackupError> in
                do {
                    let commit = try await commit(number)
                    if commit.isEnd { return .success(nil) }
                    guard let head = try await head(commit.attempt) else {
                        return number == highest ? .failure(.missingManifest) : .success(nil)
                    }
                    return .success(StoredBackup(chain: name, attempt: commit.attempt, head: head))
                } catch let error as BackupError where error.isUnreadable || error.kind == .archived {
                    return .failure(error)
                }
            } take: { number, result in
                switch result {
                case .success(let backup): if let backup { catalog.backups.append(backup) }
                case .failure(let error):
                    catalog.damaged.append(DamagedBackup(chain: name, number: number, error: error))
                }
            }
            // The newest may have been removed after a higher commit.
            guard catalog.damaged.last?.error == .missingManifest, case let now = try await self.highest(),
                now > highest
            else { return catalog }
            highest = now
        }
    }
}
