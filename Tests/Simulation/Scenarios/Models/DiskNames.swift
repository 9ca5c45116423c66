import Glibc

/// Which disk each name stands for, and what commands do to disks. It forgets a name when a command's outcome is unknown.
/// Machines that have such a disk open keep it.
package final class DiskNames {
    package enum Outcome {
        case done
        /// It must have changed nothing.
        case refused
        case unknown

        /// Nil is the status of a command that was killed.
        package init(status: Int32?) {
            let refusals = [ENOENT, EEXIST, EBUSY, EINVAL, EPERM, EROFS, ENOTEMPTY, EOPNOTSUPP, ESTALE]
            self = status == 0 ? .done : status.map(refusals.contains) == true ? .refused : .unknown
        }
    }

    package typealias Completion = (Outcome) -> Void

    private let moments: Moments
    private var images: [String: DiskModel] = [:]
    private var all: [DiskModel] = []
    /// By the name that they had before a migration. Its commands also accept that name.
    private var migrated: [String: [DiskModel]] = [:]
    /// Changes when a command that may change names begins or ends. It is odd while one runs.
    package private(set) var version = 0
    /// Begins `nacre undo` of the last command.
    private var undo: (() -> Completion)?

    package init(_ moments: Moments) { self.moments = moments }

    /// Nil if no disk has the name, or it is not certain which one.
    package subscript(spec: String) -> DiskModel? {
        let (image, snapshot) = Self.split(spec)
        return snapshot.map { images[image]?.snapshots[$0] } ?? images[image]
    }

    /// All names that are certain.
    package var specs: [String] {
        images.flatMap { name, image in [name] + image.snapshots.keys.map { "\(name)@\($0)" } }.sorted()
    }

    private static func split(_ spec: String) -> (image: String, snapshot: String?) {
        let parts = spec.split(separator: "@").map(String.init)
        return (parts.first ?? "", parts.dropFirst().first)
    }

    /// The images that a name may stand for.
    private func possibleImages(_ spec: String) -> [DiskModel] {
        images[Self.split(spec).image].map { [$0] } ?? all.filter { old in !images.values.contains { $0 === old } }
    }

    /// Call this when a command begins, and the result when it has ended.
    package func begin(_ words: [String]) -> Completion {
        var plain = words.filter { !$0.hasPrefix("--") }[...]
        if plain.starts(with: ["rbd", "task", "add"]) { plain = ["rbd"] + plain.dropFirst(3) }
        if plain.starts(with: ["osd", "pool"]) { plain.removeFirst() }
        let hasNoSpecs = plain.first == "pool" || plain.first == "undo", undoLast = undo
        undo = nil
        let name = hasNoSpecs ? plain.prefix(2) : plain.prefix { !$0.contains("/") },
            specs = Array(plain.dropFirst(name.count))
        guard let first = specs.first,
            let completion = name == ["undo", "restore"]
                ? undoLast?() : begin(name.joined(separator: " "), first, specs.last ?? first, words)
        else { return { _ in } }
        version += 1
        return { [self] in
            completion($0)
            version += 1
        }
    }

    /// `source` and `target` are the first and the last positional argument. Nil if no name can change.
    private func begin(_ command: String, _ source: String, _ target: String, _ words: [String]) -> Completion? {
        let (image, snapshot) = Self.split(source), possible = possibleImages(source)
        let isShared = words.contains { $0 == "--image-shared" || $0.hasPrefix("--image-feature") }
        switch command {
        case "rbd create": return create(source, isShared: isShared) { [:] }
        case "rbd clone", "rbd cp", "rbd deep cp":
            // A copy may get the features of its source, and a deep copy its parent.
            let isShared = isShared || possible.contains(where: \.mayBeShared)
            return create(target, isShared: isShared, isPlain: command == "rbd cp", read(self[source]))
        case "rbd snap create":
            let content = read(images[image])
            return { [self] outcome in
                let content = content()
                if outcome == .done, let snapshot { images[image]?.addSnapshot(snapshot, content) }
            }
        case "rbd rename": return move(source, to: target)
        case "rbd migration prepare":
            for disk in possible { (disk.wasMigrated, disk.isPlain) = (true, false) }
            for disk in possible where isShared { disk.mayBeShared = true }
            migrated[image, default: []] += possible
            return move(source, to: target)
        case "rbd migration abort":
            let disks = possible + migrated[image, default: []]
            return cutOff(disks) { [self] in images = images.filter { entry in !disks.contains { $0 === entry.value } }
            }
        case "rbd snap rename":
            for disk in possible.flatMap({ $0.possibleSnapshots(snapshot) }) { disk.wasRenamed = true }
            return { [self] outcome in
                guard outcome != .refused, let disk = images[image], let snapshot, let new = Self.split(target).snapshot
                else { return }
                let renamed = disk.snapshots.removeValue(forKey: snapshot)
                disk.snapshots[new] = outcome == .done ? renamed : nil
            }
        case "rbd snap rm", "rbd snap purge":
            let removed = images[image]?.snapshots.filter { snapshot == nil || $0.key == snapshot } ?? [:]
            undo = restoring(removed) { [disk = images[image]] in disk?.snapshots[$0] = $1 }
            return cutOff(possible.flatMap { $0.possibleSnapshots(snapshot) }) { [self] in
                images[image]?.snapshots =
                    images[image]?.snapshots.filter { snapshot != nil && $0.key != snapshot } ?? [:]
            }
        case "rbd rm", "rbd remove", "rbd trash mv":
            undo = restoring(images.filter { $0.key == image }) { [self] in images[$0] = $1 }
            return cutOff(possible) { [self] in images[image] = nil }
        case "rbd snap rollback":
            return replace(possible, from: 0, with: self[source]?.history.content(since: moments.next()))
        case "rbd group snap rollback": return replace(all, from: 0, with: nil)
        case "rbd resize" where words.contains("--allow-shrink"):
            let size = words.first { $0.hasPrefix("--size=") }.flatMap { Self.blocks(in: $0.dropFirst(7)) }
            return replace(possible, from: size ?? 0, with: size == nil ? nil : [:])
        case "rbd feature disable":
            for disk in possible { disk.mayBeShared = true }
            return nil
        case "rbd lock add", "rbd lock rm", "rbd disconnect": return cutOff(possible) {}
        case "rbd attachment add", "rbd attachment require":
            for disk in possible { disk.hasAttachments = true }
            return nil
        case "rbd attachment rm": return detach(target, from: possible, isCertain: images[image] != nil)
        case "pool rename", "pool delete":
            undo = restoring(images.filter { $0.key.hasPrefix(source + "/") }) { [self] in images[$0] = $1 }
            return { [self] outcome in
                for name in images.keys.sorted() where outcome != .refused && name.hasPrefix(source + "/") {
                    let disk = images.removeValue(forKey: name)
                    if outcome == .done, command == "pool rename" {
                        images[target + name.dropFirst(source.count)] = disk
                    }
                }
            }
        default: return nil
        }
    }

    private func restoring(_ disks: [String: DiskModel], by name: @escaping (String, DiskModel) -> Void)
        -> () -> Completion
    {
        {
            { outcome in
                for (spec, disk) in disks where outcome == .done {
                    disk.wasUndone = true
                    name(spec, disk)
                }
            }
        }
    }

    private static func blocks(in size: Substring) -> Int? {
        Int(size.dropLast()).flatMap { number in ["K": number / 4, "M": number * 256][size.suffix(1)] }
    }

    /// The result ends the read, and gives what it may have found.
    private func read(_ disk: DiskModel?) -> () -> BlockHistory.Content? {
        let began = moments.next()
        disk?.history.beginRead(at: began)
        return {
            defer { disk?.history.endRead(thatBegan: began) }
            return disk?.history.content(since: began)
        }
    }

    private func create(
        _ name: String, isShared: Bool, isPlain: Bool = true, _ content: @escaping () -> BlockHistory.Content?
    ) -> Completion {
        { [self] outcome in
            let disk = DiskModel(content())
            guard outcome == .done else { return }
            (disk.mayBeShared, disk.isPlain) = (isShared, isPlain)
            images[name] = disk
            all.append(disk)
        }
    }

    private func move(_ source: String, to target: String) -> Completion {
        { [self] outcome in
            guard outcome != .refused else { return }
            let disk = images.removeValue(forKey: source)
            if outcome == .done { images[target] = disk }
        }
    }

    /// Clients may fail while the command runs, and afterwards unless it is refused.
    private func cutOff(_ disks: [DiskModel], then change: @escaping () -> Void) -> Completion {
        let affected = disks.filter { !$0.mayFail }
        for disk in affected { disk.mayFail = true }
        return { outcome in
            guard outcome == .refused else { return change() }
            for disk in affected { disk.mayFail = false }
        }
    }

    private func detach(_ holder: String, from disks: [DiskModel], isCertain: Bool) -> Completion {
        let held = disks.flatMap(\.attachments).filter { $0.holder == holder && $0.removal == nil }
        let affected = held.filter { !$0.mayBeRemoved }
        for attachment in affected { attachment.mayBeRemoved = true }
        return { [self] outcome in
            for attachment in affected where outcome == .refused { attachment.mayBeRemoved = false }
            for attachment in held where outcome == .done && isCertain { attachment.removal = moments.next() }
        }
    }

    private func replace(_ disks: [DiskModel], from first: Int, with content: BlockHistory.Content?) -> Completion {
        let change = Change(at: moments.next()), completion = cutOff(disks) {}
        // If the name is not certain, the command may have changed another disk.
        let isCertain = disks.count == 1 && images.values.contains { $0 === disks[0] }
        let readFormer = read(isCertain ? disks[0] : nil)
        for disk in disks { disk.history.replace(from: first, with: content, by: change) }
        return { [self] outcome in
            // An undo brings back what the disk would hold without this change.
            change.isRefused = true
            let former = readFormer()
            undo = { [self] in
                for disk in disks { disk.wasUndone = true }
                return replace(disks, from: 0, with: former)
            }
            if outcome == .done, isCertain { change.acknowledge(at: moments.next()) }
            change.isRefused = outcome == .refused
            completion(outcome)
        }
    }
}
