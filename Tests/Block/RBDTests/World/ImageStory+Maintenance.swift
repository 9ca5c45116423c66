import Protocol
import RBD
import Wire

/// The commands that are run on an image.
extension ImageStory {
    func runCommands(for image: StoryImage) async {
        while !isOver, !image.isGone {
            await world.time.pause(world.draw(12_000))
            guard !isOver else { return }
            switch world.draw(15) {
            case 0...3: await makeSnapshot(of: image)
            case 4: if let name = draw(from: image) { await removeSnapshot(name, of: image) }
            case 5, 6: await flatten(image)
            case 7, 8: await resize(image)
            case 9: if let name = draw(from: image) { await rollBack(image, to: name) }
            case 10, 11: if let name = draw(from: image) { await clone(image, at: name) }
            case 12: await rename(image)
            case 13: await move(image)
            default: if image.depth > 0 { await remove(image) }
            }
        }
    }

    private func draw(from image: StoryImage) -> Name? {
        let names = image.snapshots.keys.sorted()
        return names.isEmpty ? nil : names[world.draw(names.count)]
    }

    // MARK: Snapshots

    private func makeSnapshot(of image: StoryImage) async {
        guard image.snapshots.count < 5 else { return }
        let (name, snapshot, size) = (image.name, newName(), image.size)
        let floors = image.history.floors
        // Writes in flight from a partitioned gateway may enter the snapshot much later.
        let owner = image.owner
        if owner?.isDead ?? false || owner?.isDisconnected ?? false {
            world.count("a snapshot was made while its owner was gone")
        }
        let result = await command("snapshot \(snapshot) of \(name)") { images throws(RBDError) in
            try await images.createSnapshot(snapshot, of: name)
        }
        let end = moment()
        guard case .success = result else {
            if case .failure(let error) = result {
                guard [Errno.busy, Errno.timedOut].contains(error.errno) else {
                    return world.fail("no snapshot: \(error)")
                }
                world.count("a snapshot was refused")
            }
            await awaitLost()
            await retry("remove half a snapshot", unless: [Errno.noEntry]) { images throws(RBDError) in
                try await images.removeSnapshot(snapshot, of: name)
            }
            return
        }
        let isLoose = hasStragglers
        guard let stamps = await content(name, at: snapshot) else { return }
        if stamps.count != size { world.fail("a snapshot of \(stamps.count) sectors instead of \(size)") }
        let wrong = image.history.violation(snapshot: stamps, floors, until: end, isShared: image.isShared)
        if let wrong { world.fail("\(name)@\(snapshot): \(wrong)") }
        image.snapshots[snapshot] = stamps
        if isLoose { await removeSnapshot(snapshot, of: image) }
    }

    private func removeSnapshot(_ snapshot: Name, of image: StoryImage) async {
        image.snapshots[snapshot] = nil
        let name = image.name
        await retry("remove \(name)@\(snapshot)", unless: [Errno.noEntry]) { images throws(RBDError) in
            try await images.removeSnapshot(snapshot, of: name)
        }
    }

    /// Checks that the snapshot is unchanged, and returns its content.
    private func check(_ snapshot: Name, of image: StoryImage) async -> [UInt32]? {
        guard let stamps = await content(image.name, at: snapshot) else { return nil }
        if stamps != image.snapshots[snapshot] {
            let expected = image.snapshots[snapshot] ?? []
            let first = zip(stamps, expected).enumerated().first { $1.0 != $1.1 }
            world.fail("\(image.name)@\(snapshot) has changed: \(first.map { "\($0)" } ?? "its size")")
        }
        return stamps
    }

    private func rollBack(_ image: StoryImage, to snapshot: Name) async {
        let name = image.name
        image.isWanted = world.oneIn(4)
        defer { image.isWanted = true }
        for _ in 0..<50 where image.users > 0 && !image.isWanted { await world.time.pause(200) }
        let result = await command("roll \(name) back to \(snapshot)") { images throws(RBDError) in
            _ = try await images.rollBack(name, to: snapshot)
        }
        if case .failure(let error) = result {
            if error.errno != Errno.busy { world.fail("no rollback: \(error)") }
            return
        }
        image.isWanted = false
        if result == nil {
            await retry("roll \(name) back to \(snapshot) again") { images throws(RBDError) in
                _ = try await images.rollBack(name, to: snapshot)
            }
            world.count("a rollback was completed by another command")
        }
        guard let stamps = await check(snapshot, of: image), let now = await content(name) else { return }
        if now != stamps { world.fail("\(name) is not what it was at \(snapshot)") }
        image.size = stamps.count
        image.history.become(stamps, at: moment())
    }

    // MARK: Clones

    private func clone(_ image: StoryImage, at snapshot: Name) async {
        guard images.count(where: { !$0.isGone }) < 6, image.depth < 4 else { return }
        guard let stamps = await check(snapshot, of: image) else { return }
        let (name, clone) = (image.name, newName())
        let options = ImageOptions(order: UInt8(12 + world.draw(4)))
        let result = await command("clone \(name)@\(snapshot) to \(clone)") { images throws(RBDError) in
            try await images.clone(snapshot, of: name, to: clone, in: images, options: options)
        }
        switch result {
        case .success:
            if let info = await info(clone) {
                add(StoryImage(info, stamps, depth: image.depth + 1, isShared: world.oneIn(2)))
            }
        case .failure(let error): if error.errno != Errno.busy { world.fail("no clone: \(error)") }
        case nil:
            await awaitLost()
            await retry("remove half a clone", unless: [Errno.noEntry]) { images throws(RBDError) in
                try await images.remove(clone)
            }
        }
    }

    private func flatten(_ image: StoryImage) async {
        let (name, changes) = (image.name, image.changes)
        let result = await command("flatten \(name)") { images throws(RBDError) in try await images.flatten(name) }
        if case .failure(let error) = result, ![Errno.busy, Errno.invalid, Errno.timedOut].contains(error.errno) {
            world.fail("not flattened: \(error)")
        }
        if case .success = result, image.changes > changes { world.count("an image was flattened beside writes") }
    }

    // MARK: Sizes and names

    private func resize(_ image: StoryImage) async {
        let (name, old, new) = (image.name, image.size, 1 + world.draw(Self.most))
        // Data beyond the end is not visible until all of it is zeros.
        if new > old { image.history.become([], from: old, at: moment()) }
        image.certain = min(old, new)
        defer { image.certain = .max }
        let result = await command("resize \(name) from \(old) to \(new) sectors") { images throws(RBDError) in
            try await images.resize(name, to: ByteCount(UInt64(new * DiskHistory.sector)), allowShrink: true)
        }
        if case .failure(let error) = result, ![Errno.busy, Errno.timedOut].contains(error.errno) {
            world.fail("not resized: \(error)")
        }
        // Requests of a crashed command may still resize the image.
        if result == nil { await awaitLost() }
        guard let info = await info(name) else { return }
        image.size = Int(info.header.size.rawValue) / DiskHistory.sector
        switch result {
        case .success where image.size != new: world.fail("\(name) has \(image.size) sectors instead of \(new)")
        case .failure where image.size != old && image.size != new: world.fail("\(name) has \(image.size) sectors")
        default: break
        }
    }

    private func rename(_ image: StoryImage) async {
        let (name, next) = (image.name, newName())
        image.nextName = next
        defer { image.nextName = nil }
        let result = await command("rename \(name) to \(next)") { images throws(RBDError) in
            try await images.rename(name, to: next)
        }
        if case .failure(let error) = result {
            if error.errno != Errno.busy { world.fail("not renamed: \(error)") }
            return
        }
        if result == nil {
            await retry("rename \(name) to \(next) again", unless: [Errno.noEntry]) { images throws(RBDError) in
                try await images.rename(name, to: next)
            }
        }
        image.name = next
        if await info(next)?.id != image.id { world.fail("'\(next)' is not \(image.id)") }
        guard
            case .failure(let error) = await command(
                "info \(name)", isCalm: true, { images throws(RBDError) in try await images.info(name) }),
            error.errno == Errno.noEntry
        else { return world.fail("'\(name)' is still there") }
    }

    /// Removes an image, unless it has clones.
    private func remove(_ image: StoryImage) async {
        image.isWanted = false
        for snapshot in image.snapshots.keys.sorted() { await removeSnapshot(snapshot, of: image) }
        let name = image.name
        // A client that was partitioned until its watch expired may find the data gone before it learns why.
        image.certain = 0
        defer { image.certain = image.isGone ? 0 : .max }
        let refusal = await retry("remove \(name)", unless: [Errno.noEntry, Errno.notEmpty]) {
            images throws(RBDError) in
            try await images.remove(name)
        }
        image.isGone = refusal != Errno.notEmpty
        image.isWanted = true
    }

    // MARK: The end

    /// Checks all images, then removes them and checks that nothing is left.
    func finish() async {
        for image in images where !image.isGone {
            for snapshot in image.snapshots.keys.sorted() { _ = await check(snapshot, of: image) }
            guard let stamps = await content(image.name) else { return }
            if stamps.count != image.size { world.fail("\(image.name) has \(stamps.count) sectors") }
            if let wrong = image.history.violation(stamps, at: 0, image.history.floors) {
                world.fail("\(image.name): \(wrong)")
            }
        }
        // Remove clones before their parents.
        for image in images.reversed() where !image.isGone {
            await remove(image)
            if !image.isGone { world.fail("\(image.name) cannot be removed") }
        }
        let left = world.names.filter { $0 != "rbd_directory" && !world.strays.contains($0) }
        if !left.isEmpty { world.fail("left behind: \(left)") }
    }
}
