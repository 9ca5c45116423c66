import Protocol
import RADOS
import Storage
import Wire

/// One resize of an image, which may be in use. Data that a shrink has removed never reappears, even after a crash.
package struct ImageResize: Sendable {
    private let store: ImageStore
    private var clients: ImageClients { ImageClients(store) }
    private let name: Name
    private let size: ByteCount
    private let allowShrink: Bool
    private let progress: Progress?

    package init(
        of name: Name, in store: ImageStore, to size: ByteCount, allowShrink: Bool = false, progress: Progress? = nil
    ) {
        (self.store, self.name, self.size, self.allowShrink, self.progress) = (
            store, name, size, allowShrink, progress
        )
    }

    /// Sets an image's size.
    ///
    /// 1. A smaller size is written to the header.
    /// 2. The command waits for all clients that have the image open (`notifyWriters`). From here on, no write beyond the
    ///    end is started or in progress. If a client is alive and does not answer, the command fails (ETIMEDOUT, with
    ///    its name), and the image gets back its old size. If the image became smaller, clients whose watches have
    ///    expired are blocklisted.
    /// 3. Everything beyond the end is trimmed. This comes before growing as well, so that data which an interrupted
    ///    shrink has left never reappears.
    /// 4. A larger size is written to the header, and the command waits once more for all clients that have the image
    ///    open, so that new connections to them see it.
    ///
    /// Only one command at a time does this (see `ChangeLease`). Another is refused with EBUSY. A crash leaves the old
    /// size or the new one, and at most something to trim. The repeated command completes it.
    @discardableResult
    package func run(keeping term: UndoTerm? = nil) async throws(RBDError) -> ImageInfo {
        try SizeText.checkImageSize(size)
        let seen = try await store.info(name)
        try requireShrinkAllowed(seen)
        // Shrinking takes as long as there is data to remove, and so does finishing an interrupted shrink.
        let isQuick = size >= seen.header.size && !seen.header.isShrinking
        return try await store.withLease(on: seen, pausing: isQuick) { lease throws(RBDError) in
            let info = try await run(under: lease, term.map { UndoKeeper(store, $0) })
            try await lease.end(after: [.removeOmap(keys: [ImageNaming.shrinking])])
            try await store.requireWithVote(.write, on: info)
            progress?(1, 1)
            return info
        }
    }

    package func requireShrinkAllowed(_ info: ImageInfo) throws(RBDError) {
        guard size < info.header.size, !allowShrink else { return }
        throw .invalid(
            "image '\(store.displayName(info.name))' has \(info.header.size) bytes, \(size) would cut data off: give --allow-shrink "
                + "if you mean it")
    }

    private func run(under lease: ChangeLease, _ keeper: UndoKeeper?) async throws(RBDError) -> ImageInfo {
        // The size may have changed before the command had the lease.
        var info = try await store.info(name)
        let (old, parent) = (info.header.size, info.header.parent)
        guard info.id == lease.id else { throw .contended(store.displayName(name)) }
        try requireShrinkAllowed(info)
        var kept: UndoRecord?
        if size < old {
            // Writers learn of the hidden snapshot together with the new size.
            kept = try await keeper?.keepState(.shrink, of: name, [(info, lease)])
            if kept != nil { info = try await store.reload(info) }
            try await CloneFlattener(store).copyUpBeforeShrinking(to: size, of: info, lease)
            try await setSize(size, isShrinking: true, &info, lease)
        }
        do throws(RBDError) {
            let silent = try await clients.notifyWriters(
                of: info, for: lease, nil, undone: "image '\(store.displayName(name))' was not resized")
            // Growing needs no blocklisting, unless an earlier shrink died before it reached this step.
            if size <= old || info.header.isShrinking {
                try await clients.blocklistAllowingReopen(silent, of: info, for: lease)
            }
        } catch {
            if size < old {
                info.header.parent = parent
                try? await setSize(old, isShrinking: info.header.isShrinking, &info, lease)
                if let kept { try? await UndoReaper(store).free(kept) }
                _ = try? await clients.notifyHeaderChanged(of: info)
            }
            throw error
        }
        try await discardBeyondEnd(info, lease)
        if size > old {
            try await setSize(size, isShrinking: false, &info, lease)
            _ = try await clients.notifyWriters(
                of: info, for: lease, nil,
                undone:
                    "image '\(store.displayName(name))' has \(size) bytes now, but not all of its clients have seen that"
            )
        }
        return info
    }

    private func setSize(
        _ size: ByteCount, isShrinking: Bool, _ info: inout ImageInfo, _ lease: ChangeLease
    ) async throws(RBDError) {
        let parent = info.header.parent(within: size)
        let steps: [ObjectOperation] =
            [
                .assertExists, lease.guardStep, .compareOmap(key: ImageNaming.removing, expected: nil),
                .compareOmap(key: ImageNaming.size, expected: ImageNaming.number(info.header.size.rawValue)),
                .setOmap(entries: [KeyValue(ImageNaming.size, ImageNaming.number(size.rawValue))]),
                isShrinking
                    ? .setOmap(entries: [KeyValue(ImageNaming.shrinking, Bytes("1"))])
                    : .removeOmap(keys: [ImageNaming.shrinking]),
            ] + (parent.map { [.setOmap(entries: [KeyValue(ImageNaming.parent, $0.encoded)])] } ?? [])
        try await store.performUncontended(steps, on: info.headerObject, info.name)
        info.header.size = size
        info.header.parent = parent
    }

    /// Makes everything beyond the end read as zeros and frees it.
    private func discardBeyondEnd(_ info: ImageInfo, _ lease: ChangeLease) async throws(RBDError) {
        let (header, layout) = (info.header, info.header.layout)
        let end = header.size.rawValue
        let prefix = Array(header.objectPrefix.utf8)
        let dataStore = try await store.usingDataPool(header, info.name)
        // The end is within one object, or within some objects of a stripe set.
        let first = end / layout.setSize * layout.stripeCount
        for number in first..<first + layout.stripeCount {
            let inside = layout.bytes(of: number, before: end)
            guard inside > 0, inside < layout.objectSize else { continue }
            try await lease.renewIfDue()
            try await dataStore.perform(
                [.tryWhenFull] + (try await CloneFlattener(store).truncationSteps(info, at: inside)),
                on: ImageNaming.dataObject(prefix: prefix, number: number),
                info.name, in: SnapshotScope(context: header.context))
        }
        try await DataObjects(dataStore).removeDataObjects(
            prefix: header.objectPrefix, info.name, lease, progress, context: header.context
        ) { layout.bytes(of: $0, before: end) == 0 }
    }
}
