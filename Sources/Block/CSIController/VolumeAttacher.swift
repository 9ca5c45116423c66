import CSIVolumes
import CSIWire
import GRPC
import RBD
import Wire

/// One request to attach a volume to a node.
struct VolumeAttacher: Sendable {
    private let id: VolumeID
    private let node: Name
    private let use: VolumeUse
    private let isReadOnly: Bool
    private let allowsOtherReaders: Bool

    init(_ request: ControllerPublishVolumeRequest) throws {
        use = try VolumeUse(request.capability)
        try VolumeUse.checkContext(request.volumeContext)
        (id, node) = (try VolumeID(existing: request.volumeID), Name(request.nodeID))
        isReadOnly = use.isReadOnly || request.isReadOnly
        allowsOtherReaders = request.capability.accessMode == .multiNodeReaderOnly
    }

    var key: String { "\(id)" }

    func attach(in index: VolumeIndex) async throws -> ImageAttachment {
        var (store, info) = try await VolumeFinder(index.cluster).image(of: id)
        if let reason = Self.refusal(of: use, by: info) { throw RPCError(.failedPrecondition, reason) }
        if !isReadOnly { try store.require(.write, on: info) }
        store = store.pinned(to: info)
        for other in info.header.attachments.all where other.isBeingRemoved {
            try await AttachmentRegistry(store).removeAttachment(other.number, of: info.name)
            info = try await store.info(info.name)
        }
        let replay = try await JournalReplay(store).state(of: info)
        if case .running(let first) = replay { return try join(replayOf: first) }
        for other in info.header.attachments.all where other.holder != node {
            guard use.isShared || allowsOtherReaders && other.isReadOnly else { throw Self.attached(id, other) }
        }
        try await index.addPlace(of: store)
        if replay == .notBegun, try await mayReplay(info, in: store) {
            return try await JournalReplay(store).begin(for: node, on: info)
        }
        return try await RPCError.translating(busy: .failedPrecondition) { [store, info] in
            try await AttachmentRegistry(store).addAttachment(for: node, isReadOnly: isReadOnly, to: info.name)
        }
    }

    /// A snapshot of a mounted volume has its last synced files only in the journal.
    private func mayReplay(_ info: ImageInfo, in store: ImageStore) async throws -> Bool {
        let header = info.header
        guard isReadOnly, use.fileSystem != nil, header.attachments.areRequired, header.attachments.all.isEmpty,
            header.unformatted == nil, header.hasExclusiveLock, (try? store.require(.write, on: info)) != nil
        else { return false }
        return try await VolumeCreation.isRestored(info, in: store)
    }

    private func join(replayOf first: ImageAttachment) throws -> ImageAttachment {
        if first.holder == node, isReadOnly, use.fileSystem != nil { return first }
        guard allowsOtherReaders else { throw Self.attached(id, first) }
        throw RPCError(
            .unavailable,
            "node '\(ImageSpec.displayName(first.holder))' replays the journal of volume \(id): try again later")
    }

    static func attached(_ id: VolumeID, _ attachment: ImageAttachment) -> RPCError {
        RPCError(
            .failedPrecondition,
            "volume \(id) is attached to node '\(ImageSpec.displayName(attachment.holder))': detach it first")
    }

    static func refusal(of use: VolumeUse, by info: ImageInfo) -> String? {
        guard use.isShared, info.header.hasExclusiveLock else { return nil }
        return
            "image '\(ImageSpec.displayName(info.name))' has exclusive-lock, which allows one writer: choose another access mode"
    }
}
