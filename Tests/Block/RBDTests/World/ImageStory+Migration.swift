import Protocol
import RADOS
import RBD
import Wire

extension ImageMover {
    /// Moves images in a process that may crash.
    init(on host: WorldHost) {
        self.init(migrating: host.images(as: host.world.nextNumber()).store) {
            old, new, from, to async throws(RBDError) -> UInt64 in
            if try await new.store.info(new.info.name).header.size != to.size {
                try await Images(new.store).resize(new.info.name, to: to.size, allowShrink: true)
            }
            var user = ImageUser()
            user.actor = old.store.actor
            let source = try await WorldDisk.open(old.info.name, at: to.name, in: host, as: user, asks: false)
            var copied: UInt64 = 0
            do throws(RBDError) {
                let target = try await WorldDisk.open(new.info.name, in: host, as: user)
                do throws(RBDError) {
                    copied = try await Self.copy(WorldAccess(disk: source), since: from, to: WorldAccess(disk: target))
                    await target.close()
                } catch {
                    await target.close()
                    throw error
                }
                await source.close()
            } catch {
                await source.close()
                throw error
            }
            try await Images(new.store).createSnapshot(to.name, of: new.info.name)
            return copied
        }
    }

    /// Copies the changes since a snapshot from one image to another.
    private static func copy(
        _ source: WorldAccess, since from: ImageSnapshot?, to target: WorldAccess
    ) async throws(RBDError) -> UInt64 {
        let exporter = DiffExporter(of: source, since: from)
        let writer = ImageWriter(target)
        var (position, copied): (UInt64, UInt64) = (0, 0)
        do throws(RBDError) {
            while let record = try await exporter.next() {
                switch record {
                case .data(let offset, _): position = offset
                case .bytes(let bytes):
                    try await writer.write(offset: position, bytes, withoutZerosOf: 4096, isNew: false)
                    position += UInt64(bytes.count)
                    copied += UInt64(bytes.count)
                case .zeros(let offset, let length): try await writer.zero(offset: offset, length)
                default: break
                }
            }
            try await writer.finish()
        } catch {
            await exporter.end()
            await writer.end()
            throw error
        }
        return copied
    }
}

/// Images that get another layout, and perhaps another name, while they are used.
extension ImageStory {
    func move(_ image: StoryImage) async {
        let (name, next, changes) = (image.name, world.oneIn(2) ? newName() : nil, image.changes)
        guard let layout = drawLayout() else { return }
        image.nextName = next
        defer { image.nextName = nil }
        let prepare: @Sendable (WorldHost) async throws(RBDError) -> Void = { host throws(RBDError) in
            let images = host.images(as: host.world.nextNumber())
            let options = ImageOptions(layout: layout)
            do throws(RBDError) {
                try await ImageMover(on: host).prepare(name, to: next, in: images, options: options)
            } catch {
                // A crashed attempt may have completed this step.
                guard error.errno == Errno.busy, try await images.info(name).header.move != nil else { throw error }
            }
        }
        // Skip an image with clones: its move is rejected before the new image exists.
        guard let before = await info(name), await !hasClones(before) else { return }
        await retryInProcess("prepare to move \(name)", prepare)
        guard let move = await info(name)?.header.move else { return }
        image.ids.insert(move.other.id)
        if !world.oneIn(4) {
            await retryInProcess("copy \(name)") { host throws(RBDError) in
                try await ImageMover(on: host).execute(name)
            }
            // A crashed attempt may have committed already.
            await retryInProcess("move \(name)", unless: [Errno.invalid]) { host throws(RBDError) in
                try await ImageMover(on: host).commit(next ?? name)
            }
            (image.id, image.name) = (move.other.id, next ?? name)
            if image.changes > changes { world.count("an image was moved beside writes") }
        } else {
            await retryInProcess("do not move \(name)", unless: [Errno.invalid]) { host throws(RBDError) in
                try await ImageMover(on: host).abort(name)
            }
            image.ids.remove(move.other.id)
        }
        guard let after = await info(image.name) else { return }
        if after.id != image.id || after.header.move != nil { world.fail("\(name) was not moved: \(after)") }
    }

    private func hasClones(_ info: ImageInfo) async -> Bool {
        let clones = await command("clones of \(info.name)", isCalm: true) { images throws(RBDError) in
            try await images.children(of: info)
        }
        guard case .success(let clones) = clones else { return true }
        return !clones.isEmpty
    }

    private func drawLayout() -> ImageLayout? {
        let order = 12 + world.draw(4)
        return try? ImageLayout(
            order: UInt8(order), stripeUnit: 4096 << UInt64(world.draw(order - 11)),
            stripeCount: UInt64(1 + world.draw(3)))
    }
}
