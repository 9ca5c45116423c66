import ImageMirroring
import Protocol
import RADOS
import Wire

import RBD

extension MirrorStory {
    /// The images of a site, for a client that no fault hits.
    func observer(at site: Int) -> ImageStore {
        let world = sites.worlds[site]
        return WorldHost("observer", in: world).images(as: world.nextNumber()).store
    }

    /// Once a term has acknowledged a write, no earlier term does.
    func recordAcknowledgement(_ name: Name, term: UInt64, at site: Int) {
        let last = acknowledged[name] ?? (term, site)
        if term < last.term || term == last.term && site != last.site {
            world.fail(
                "two writers of \(name): site \(site) in term \(term), after site \(last.site) in term \(last.term)")
        }
        acknowledged[name] = (term, site)
    }

    /// The content of an image or snapshot, read without opening it. Nil if it has changed its state meanwhile.
    private func content(of image: MirroredImage, at snapshot: ImageSnapshot?) async -> [UInt8]? {
        let header = image.info.header, size = Int((snapshot?.size ?? header.size).rawValue)
        var bytes: [UInt8] = []
        for number in 0..<header.layout.objectCount(UInt64(size)) {
            let object = ImageNaming.dataObject(prefix: Array(header.objectPrefix.utf8), number: number)
            var data: [UInt8] = []
            do {
                let read = ObjectOperation.read(offset: 0, length: UInt32(header.objectSize))
                data = try await image.store.pool.perform(
                    [read], on: object, in: SnapshotScope(snap: snapshot?.id ?? .head))[0].array
            } catch { guard error.errno == Errno.noEntry else { return nil } }
            bytes += data + [UInt8](repeating: 0, count: Int(header.objectSize) - data.count)
        }
        guard let now = try? await image.store.info(image.info.name).header else { return nil }
        let isSame =
            snapshot.map(now.snapshots.contains) ?? (now.mirror == header.mirror && now.snapshots == header.snapshots)
        return isSame ? Array(bytes.prefix(size)) : nil
    }

    func watch() async {
        while !isEnding {
            await time.pause(world.draw(4000))
            for site in 0..<2 {
                for name in Self.names { await check(name, at: site) }
            }
        }
    }

    /// Every snapshot that the mirror may copy has one content, at both sites and at all times. An image that claims to
    /// equal a snapshot does.
    private func check(_ name: Name, at site: Int) async {
        guard let image = try? await MirroredImage(name, in: observer(at: site)) else { return }
        let sealed = image.rounds.last?.id ?? .none
        for snapshot in image.info.header.snapshots where snapshot.id <= sealed && !snapshot.isBeingRemoved {
            guard snapshot.service == .mirror || !snapshot.isTemporary,
                let found = await content(of: image, at: snapshot)
            else { continue }
            if contents[snapshot.created, default: found] != found {
                world.fail("\(name)@\(snapshot.name) differs at site \(site)")
            }
            if contents.updateValue(found, forKey: snapshot.created) != nil, image.mirror.isCopy {
                world.count("a copy was compared")
            }
        }
        var claimed = image.mirror.role == .demoted ? image.rounds.first { $0.name == image.mirror.base }?.created : nil
        if image.mirror.isCopy, case .equal(let time) = image.mirror.content { claimed = time }
        guard let expected = claimed.flatMap({ contents[$0] }), let found = await content(of: image, at: nil) else {
            return
        }
        if found != expected { world.fail("\(name) at site \(site) is \(image.mirror), but has other data") }
    }

    // MARK: The end

    /// Without faults, an operator can always get back to one primary and its exact copy, with few snapshots.
    func finish() async {
        await time.pause(200_000)
        for name in Self.names {
            var isDone = false
            for _ in 0..<40 where !isDone {
                do { isDone = try await repair(name) } catch { world.note("repairing \(name): \(error)") }
                await time.pause(10_000)
            }
            guard !isDone else { continue }
            let states = await [0, 1].asyncMap { try? await MirroredImage(name, in: observer(at: $0)).info.header }
            world.fail("\(name) does not settle: \(states.map { ($0?.mirror, $0?.snapshots.map(\.name)) })")
        }
    }

    /// Takes the next step towards a healthy mirror. True once it is healthy.
    private func repair(_ name: Name) async throws -> Bool {
        let mirrors = (0..<2).map { PoolMirror(sites.process("repair", at: $0)) }
        let images = [
            try await MirroredImage(name, in: mirrors[0].store), try await MirroredImage(name, in: mirrors[1].store),
        ]
        let roles = images.map(\.mirror.role)
        if let site = roles.firstIndex(of: .takingOver)
            ?? (roles.contains(.primary) ? nil : roles.firstIndex(of: .demoted) ?? roles.firstIndex(of: .split))
        {
            _ = try await promote(name, isForced: true, mirrors[site])
            return false
        }
        guard let primary = roles.firstIndex(of: .primary) else { return false }
        let (source, copy) = (images[primary], images[1 - primary])
        if copy.mirror.role == .split { _ = try await mirrors[1 - primary].resync(name) }
        guard copy.mirror.role == .secondary, let newest = source.rounds.last, copy.mirror.base == newest.name else {
            return false
        }
        guard await content(of: source, at: nil) == content(of: source, at: newest) else {
            _ = try await mirrors[primary].snapshot(name)
            return false
        }
        await check(name, at: primary)
        await check(name, at: 1 - primary)
        return await content(of: copy, at: nil) == content(of: source, at: nil) && source.rounds.count == 1
            && copy.rounds.count == 1
    }
}

extension [Int] {
    fileprivate func asyncMap<Value>(_ body: (Int) async -> Value) async -> [Value] {
        var values: [Value] = []
        for element in self { values.append(await body(element)) }
        return values
    }
}
