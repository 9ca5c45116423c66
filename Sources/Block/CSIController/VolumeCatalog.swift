import CSIVolumes
import CSIWire
import GRPC
import Protocol
import RBD
import Wire

/// Lists and describes volumes and their snapshots. An image is listed if it requires attachments.
struct VolumeCatalog: Sendable {
    private static let tokenPrefix = "after:"

    let index: VolumeIndex

    private var finder: VolumeFinder { VolumeFinder(index.cluster) }

    func entry(_ id: VolumeID, _ header: ImageHeader, in store: ImageStore) async throws -> VolumeEntry {
        let quota = try await index.cluster.quotaProblem(ofPool: header.dataPool ?? store.poolID)
        return VolumeEntry(
            volume: Volume(volumeID: "\(id)", capacityBytes: Int64(header.size.rawValue)),
            publishedNodeIDs: header.attachments.all.map(\.holder.text), condition: condition(of: header, quota: quota))
    }

    private func condition(of header: ImageHeader, quota: String?) -> VolumeCondition {
        let problem: String? =
            if header.rollingBack != nil {
                "the image is being rolled back: repeat that if it was interrupted"
            } else if ImagePolicy.refusal(of: .write, by: .user, in: header.states(for: .user)) != nil {
                "the image is mirrored, and this site may not write: promote it"
            } else if let attachment = header.attachments.all.first(where: \.isBeingRemoved) {
                "node '\(ImageSpec.displayName(attachment.holder))' is being detached"
            } else { quota }
        return VolumeCondition(isAbnormal: problem != nil, message: problem ?? "the image is usable")
    }

    func volumes(_ request: ListVolumesRequest) async throws -> ListPage<VolumeEntry> {
        try await page(of: listedImages(withTrash: false), request.startingToken, request.maxEntries) { store, info in
            guard info.header.attachments.areRequired, try await store.claim(info.name)?.isCreating == false else {
                return []
            }
            return [("", try await entry(finder.id(of: info, in: store), info.header, in: store))]
        }
    }

    func snapshots(_ request: ListSnapshotsRequest) async throws -> ListPage<VolumeSnapshot> {
        guard request.snapshotID.isEmpty else {
            guard let id = SnapshotID(request.snapshotID), ["", "\(id.volume)"].contains(request.sourceVolumeID),
                let found = try await VolumeSnapshots(index: index).find(id)
            else { return ListPage(entries: []) }
            return ListPage(entries: [VolumeSnapshot(found.snapshot, of: id.volume)])
        }
        let source = VolumeID(request.sourceVolumeID)
        var listed = request.sourceVolumeID.isEmpty ? try await listedImages(withTrash: true) : []
        if let source, let found = try await finder.locate(source), let info = found.info {
            listed = [ListedImage(store: found.store, id: info.id, name: info.name)]
        }
        return try await page(of: listed, request.startingToken, request.maxEntries) { store, info in
            guard source != nil || info.header.attachments.areRequired else { return [] }
            let id = try await finder.id(of: info, in: store)
            return try await VolumeImages(store).snapshots(of: info).filter { !$0.isBeingRemoved && !$0.isOfGroup }.map
            {
                (ImageNaming.hexadecimal($0.id.rawValue), VolumeSnapshot($0, of: source ?? id))
            }
        }
    }

    // MARK: Pages

    private struct ListedImage {
        let store: ImageStore
        let id: String
        let name: Name

        var position: String { "\(tokenPrefix)\(store.poolID.rawValue).\(id)." }
    }

    private func listedImages(withTrash: Bool) async throws -> [ListedImage] {
        var listed: [String: ListedImage] = [:]
        for store in try await index.places() {
            var found = try await store.identities()
            if withTrash { found += try await ImageTrash(store).listEntries().map { ($0.entry.name, $0.id) } }
            for image in found.map({ ListedImage(store: store, id: $0.id, name: $0.name) }) {
                listed[image.position] = image
            }
        }
        return listed.sorted { $0.key < $1.key }.map(\.value)
    }

    /// A token is the position of the last entry, so it stays valid when entries come and go. `entries` returns those
    /// of one image, in the order of their keys.
    private func page<Entry>(
        of listed: [ListedImage], _ token: String, _ maxEntries: Int,
        entries: (ImageStore, ImageInfo) async throws -> [(key: String, entry: Entry)]
    ) async throws -> ListPage<Entry> {
        guard token.isEmpty || token.hasPrefix(Self.tokenPrefix) else {
            throw RPCError(.aborted, "'\(ImageSpec.displayName(token))' is not a token of this list: start without one")
        }
        let limit = min(maxEntries > 0 ? maxEntries : .max, VolumeLimits.pageEntries)
        var (found, last) = ([Entry](), token)
        for image in listed where image.position > token || token.hasPrefix(image.position) {
            guard let header = try await image.store.header(of: image.id, image.name), !header.isBeingRemoved,
                header.move?.state != .moved
            else { continue }
            let info = ImageInfo(name: image.name, id: image.id, header: header)
            for (key, entry) in try await entries(image.store, info) where image.position + key > token {
                guard found.count < limit else { return ListPage(entries: found, nextToken: last) }
                found.append(entry)
                last = image.position + key
            }
        }
        return ListPage(entries: found)
    }
}
