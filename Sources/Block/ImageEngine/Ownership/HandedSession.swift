import Protocol
import RADOS
import Storage
import Wire

/// What a session leaves to the one that serves its clients in the gateway's next process.
///
/// The successor is a new client instance, and nobody watches the image in between. So it never gets more than its
/// predecessor had, and gets that only if no takeover, blocklisting or rollback came between.
package struct HandedSession: Hashable, Sendable {
    private enum Standing: Hashable, Sendable {
        /// The first write takes the image over.
        case reader
        /// The header names this client instance as the owner; 0 for a shared image.
        case owner(UInt64)
        case refused(by: ImageOwner)
        case lost
    }

    /// How the successor begins.
    package enum Inheritance: Equatable, Sendable {
        case nothing
        /// As after a takeover with this result.
        case takeover(Takeover.End)
        /// The clients' caches are outdated, so all their requests fail.
        case rolledBack
        /// It is not known whether the clients were displaced. They must connect again, under the rules for that.
        case undecided

        /// True if the clients may never write again.
        package var isLoss: Bool {
            switch self {
            case .rolledBack, .takeover(.barred), .takeover(.superseded): true
            case .nothing, .takeover, .undecided: false
            }
        }
    }

    private let standing: Standing
    private let instance: UInt64
    private let lastRollback: UInt64?
    private let knownOwner: UInt64?

    /// Nil for an image that has failed, or is being replaced.
    package init?<Objects, Reply>(of image: Image<Objects, Reply>) {
        guard !image.isRemoved, !image.isShutOut, image.tracker.handover == nil else { return nil }
        (instance, lastRollback, knownOwner) = (image.cookie, image.lastRollback, image.knownOwner)
        standing =
            switch image.tracker.ownership.state {
            case .free, .none, .taking: .reader
            case .confirming, .owner: .owner(image.tracker.ownership.ownEntry.client)
            case .refused(let owner): .refused(by: owner)
            case .lost: .lost
            }
    }

    /// Decides what the successor inherits, and records that in the header. The successor must watch the image, which
    /// prevents rollbacks, and must have read `info` since. `store` acts as its client instance `cookie`.
    package func claim(
        for claimant: Claimant, cookie: UInt64, peers: [String], yields: Bool = false, of info: ImageInfo,
        in store: ImageStore,
        isWanted: @escaping @Sendable () -> Bool
    ) async -> Inheritance {
        guard info.header.lastRollback == lastRollback else { return .rolledBack }
        let isBlocklisted = await store.pool.isBlocklisted(instance)
        if isBlocklisted {
            guard (try? await SessionRegistry(store).reopeningRecord(of: instance, in: info)) == nil else {
                return .undecided
            }
        } else {
            guard await endRequests(on: info, in: store, isWanted: isWanted) else { return .undecided }
        }
        let end: Takeover.End
        switch isBlocklisted ? .lost : standing {
        case .reader:
            guard yields, let owner = info.header.owner, owner.client != knownOwner, owner.client != instance else {
                return .nothing
            }
            end = .refused(by: owner)
        case .lost: end = .barred(info.header.owner.flatMap { $0.client == instance ? nil : $0 })
        case .refused(let owner): end = .refused(by: owner)
        case .owner(let predecessor):
            // Ceph's commands take the lock in the same way as its writers.
            let wasLockedByCeph = (info.header.owner ?? info.header.pausedOwner)?.isOfCeph == true
            guard !wasLockedByCeph, claimant.entry.isShared == (predecessor == 0) else { return .undecided }
            var successor = claimant
            successor.predecessor = predecessor
            end = await TakeoverShell(store).takeOver(
                info.id, Takeover(successor, cookie: cookie, peers: peers), isWanted: isWanted)
        }
        if end != .taken { await Self.keepDisplaced(claimant.entry.seat, of: info, in: store) }
        return .takeover(end)
    }

    /// Blocklists the predecessor unless it has closed the image, because its requests may still be in transit. False if
    /// that fails.
    private func endRequests(on info: ImageInfo, in store: ImageStore, isWanted: () -> Bool) async -> Bool {
        let key = ImageNaming.openHandleKey(instance)
        while isWanted() {
            do {
                guard try await ImageClients(store).openHandles(of: info).contains(where: { $0.key == key }) else {
                    return true
                }
                try await store.pool.blocklist(instance, seconds: ImageLimits.endedExclusionSeconds)
                return try await store.performGuarded(
                    [.assertExists, .removeOmap(keys: [key])], on: info.headerObject, info.name)
            } catch {
                await store.pause(.milliseconds(ImageLimits.retryMilliseconds))
            }
        }
        return false
    }

    /// Keeps the mark of a displaced seat from expiring, because its clients are still connected.
    private static func keepDisplaced(_ seat: String, of info: ImageInfo, in store: ImageStore) async {
        let (key, header) = (ImageNaming.displacedKey(seat), info.headerObject)
        guard let output = try? await store.pool.perform([.getOmap(keys: [key])], on: header).first else { return }
        let marks = try? [KeyValue](decoding: output, atMost: 1)
        guard let mark = marks?.first else { return }
        let steps: [ObjectOperation] = .swap(
            key, from: mark.value, to: ImageNaming.number(0), after: [.tryWhenFull, .assertExists])
        _ = try? await store.pool.perform(steps, on: header)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.writeU64(instance)
        writer.writeOptional(lastRollback) { $0.writeU64($1) }
        writer.writeOptional(knownOwner) { $0.writeU64($1) }
        switch standing {
        case .reader: writer.writeU8(0)
        case .owner(let client):
            writer.writeU8(1)
            writer.writeU64(client)
        case .refused(let owner):
            writer.writeU8(2)
            writer.writeBytes(owner.encoded)
        case .lost: writer.writeU8(3)
        }
    }

    package init(from reader: inout ByteReader) throws(WireError) {
        instance = try reader.readU64()
        lastRollback = try reader.readOptional { r throws(WireError) in try r.readU64() }
        knownOwner = try reader.readOptional { r throws(WireError) in try r.readU64() }
        switch try reader.readU8() {
        case 0: standing = .reader
        case 1: standing = .owner(try reader.readU64())
        case 2:
            let owner = try reader.readBytes(atMost: 3 * OwnershipLimits.maxTextBytes)
            standing = .refused(by: try ImageOwner(decoding: owner))
        case 3: standing = .lost
        case let other: throw WireError("unknown standing \(other) of a session")
        }
    }
}

extension Image {
    /// Must be called before any operation. False if the image is being replaced, and must not be used.
    package func inherit(_ inheritance: HandedSession.Inheritance) -> Bool {
        guard tracker.handover == nil, !isShutOut else { return false }
        switch inheritance {
        case .nothing: break
        case .rolledBack: markRemoved()
        case .takeover(.failed), .undecided: return false
        case .takeover(let end):
            _ = tracker.requestChange()
            takeoverEnded(end)
        }
        return true
    }
}
