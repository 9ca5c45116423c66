import CephWire
import ImageFormat
import ObjectClass
import Protocol
import Storage
import Wire

/// The lock that Ceph's clients use to decide who writes to an image. It is derived from the owner in the header, so
/// that an image has one writer across both protocols. A client that is changing the whole image also counts as the
/// holder: without a holder to inspect, clients would retry forever.
struct ImageLock {
    /// librbd's name for the lock.
    static let name: Name = "rbd_lock"
    /// The tag of the locks that librbd takes automatically, which distinguishes them from other locks.
    static let tag: Name = "internal"
    private static let cookiePrefix = "auto "

    private let context: any ObjectContext
    private let header: StoredHeader
    private let watchers: [Watcher]

    /// Nil for any other lock, for an object that is not a header, and for an image without `exclusive-lock`.
    init?(_ name: Name, of context: any ObjectContext) throws(ClassFailure) {
        guard name == Self.name else { return nil }
        do throws(ClassFailure) { header = try StoredHeader(context) } catch .errno(Errno.noEntry) { return nil }
        guard try header.hasLock else { return nil }
        self.context = context
        watchers = try context.watchers()
    }

    // MARK: The holder

    /// The lock as its clients see it.
    var state: ObjectLock.State {
        get throws(ClassFailure) {
            var state = ObjectLock.State()
            guard let holder = try holder else { return state }
            let own = try ownLock
            state.tag = own?.holders.first == holder ? own?.tag ?? Self.tag : Self.tag
            (state.kind, state.holders) = (.exclusive, [holder])
            return state
        }
    }

    /// False if the lock has no holder, or if only a command holds it.
    var hasWriter: Bool {
        get throws(ClassFailure) { try writer != nil }
    }

    private var holder: ObjectLock.Holder? {
        get throws(ClassFailure) {
            if let change = try changeHolder { return change }
            return try writer
        }
    }

    /// The owner, or else a client that may still have writes in flight.
    private var writer: ObjectLock.Holder? {
        get throws(ClassFailure) {
            // Skip Ceph's clients, because they write only while they own the image.
            let openings = try context.readOpenClients().filter { !$0.record.isOfCeph }
            if let owner = try header.owner {
                if let own = try ownLock?.holders.first { return own }
                // Hosts that share an image all write at once, so any of them can be shown as the holder. A host that
                // has only read is skipped, because it would not answer a lock request.
                let owners = openings.filter {
                    $0.record.client == owner.client
                        || owner.isShared && $0.record.mayHaveWritten && $0.watcher?.isOfCeph != true
                }
                if let one = owners.first(where: { $0.watcher != nil }) ?? owners.first {
                    return syntheticHolder(one.record.client, one.cookie)
                }
                // The owner has closed the image, and is only recorded for clients that may reconnect.
            }
            // Clients with a watch are notified of a new owner. The others may still have writes in flight, and must be
            // blocklisted first.
            let silent = openings.first {
                $0.record.mayHaveWritten && $0.watcher == nil && $0.record.client != context.client
            }
            return silent.map { syntheticHolder($0.record.client, $0.cookie) }
        }
    }

    /// The client that is changing the whole image.
    private var changeHolder: ObjectLock.Holder? {
        get throws(ClassFailure) {
            guard let change = header[ImageNaming.changing] ?? header[ImageNaming.hold] else { return nil }
            let (client, cookie) = try decodeStored(change) { r throws(WireError) in (try r.readU64(), try r.readU64())
            }
            return syntheticHolder(client, cookie)
        }
    }

    /// The lock as recorded by the Ceph client that owns the image; nil for any other owner.
    private var ownLock: ObjectLock.State? {
        get throws(ClassFailure) {
            guard let owner = try header.owner, let value = try context.omapValue(ImageNaming.lock) else { return nil }
            let state: ObjectLock.State
            do throws(WireError) { state = try ObjectLock.State(decoding: value) } catch {
                throw .errno(Errno.inputOutput)
            }
            return state.holders.first?.client == owner.client ? state : nil
        }
    }

    /// Builds the lock holder that represents a Nacre client. Also used for clients that an earlier release recorded in
    /// the same way as Nacre clients.
    private func syntheticHolder(_ client: UInt64, _ cookie: UInt64) -> ObjectLock.Holder {
        ObjectLock.Holder(
            client: client, cookie: Name(Self.cookiePrefix + "\(cookie)"), expires: 0,
            name: watchers.first { $0.client == client }?.name ?? "", description: "")
    }

    // MARK: Changes

    func acquire(_ request: ObjectLock.Request) throws(ClassFailure) -> Bytes {
        let holder = try holder
        if let holder, holder.client != context.client || holder.cookie != request.cookie { throw .errno(Errno.busy) }
        if holder != nil, !request.mayRenew, !request.mustRenew { throw .errno(Errno.exists) }
        if holder == nil, request.mustRenew { throw .errno(Errno.noEntry) }
        guard request.kind == .exclusive else { throw .errno(Errno.notSupported) }
        try header.requireAllowed(.lock, context)
        guard try header.features & ImageFeature.attached == 0 else { throw .errno(Errno.readOnly) }
        let owner = ImageOwner(client: context.client, name: context.clientName, seat: "")
        var state = ObjectLock.State()
        (state.kind, state.tag) = (.exclusive, request.tag)
        state.holders = [
            ObjectLock.Holder(
                client: context.client, cookie: request.cookie, expires: 0, name: context.clientName,
                description: request.description)
        ]
        try context.setOmap(
            [KeyValue(ImageNaming.owner, owner.encoded), KeyValue(ImageNaming.lock, state.encoded)] + displacement)
        try context.removeOmapKeys([ImageNaming.pausedOwner])
        return .empty
    }

    /// Omap entries that keep the former owner's clients from regaining the image when they reconnect.
    private var displacement: [KeyValue] {
        get throws(ClassFailure) {
            guard let owner = try header.owner, !owner.seat.isEmpty else { return [] }
            return [KeyValue(ImageNaming.displacedKey(owner.seat), ImageNaming.number(owner.leftAt))]
        }
    }

    /// True if the caller owns the image under this cookie, even while a command changes the image.
    func isOwnedByCaller(_ cookie: Name) throws(ClassFailure) -> Bool {
        guard let holder = try ownLock?.holders.first else { return false }
        return holder.client == context.client && holder.cookie == cookie
    }

    /// Changes the lock's cookie to match the owner's new watch.
    func changeCookie(to cookie: Name) throws(ClassFailure) -> Bytes {
        guard var state = try ownLock else { throw .errno(Errno.busy) }
        state.holders[0].cookie = cookie
        try context.setOmap(ImageNaming.lock, state.encoded)
        return .empty
    }

    func unlock() throws(ClassFailure) -> Bytes {
        guard let owner = try header.owner else { throw .errno(Errno.noEntry) }
        try context.removeOmapKeys([ImageNaming.owner, ImageNaming.lock])
        // The displaced clients do not get the image back until this client closes it, or another client takes it.
        try context.setOmap([KeyValue(ImageNaming.pausedOwner, owner.encoded)])
        return .empty
    }

    /// Breaks the lock, but only if its holder has no watch. The holder must have been blocklisted before, or it may
    /// still have writes in flight.
    func breakLock(from entity: CephEntity, _ cookie: Name) throws(ClassFailure) -> Bytes {
        guard let holder = try holder, holder.entity == entity, holder.cookie == cookie else {
            throw .errno(Errno.noEntry)
        }
        guard !watchers.contains(where: { $0.client == holder.client }) else { throw .errno(Errno.busy) }
        // If the holder was a command that died, the image may still have an owner.
        guard try changeHolder == nil else {
            try context.removeOmapKeys([ImageNaming.changing, ImageNaming.hold])
            return .empty
        }
        let openings = try context.readOpenClients()
        var gone = openings.filter { $0.record.client == holder.client }.map(\.key)
        let isShared = try header.owner?.isShared ?? false
        if try header.owner?.client == holder.client || isShared && openings.count == gone.count {
            try context.setOmap(displacement)
            gone += [ImageNaming.owner, ImageNaming.lock]
        }
        try context.removeOmapKeys(gone)
        return .empty
    }

    // MARK: The feature

    /// Disables `exclusive-lock`: the image no longer has an owner that keeps others from writing.
    static func disable(in context: any ObjectContext) throws(ClassFailure) {
        try context.removeOmapKeys([ImageNaming.owner, ImageNaming.lock, ImageNaming.pausedOwner, ImageNaming.devices])
        try context.perform(.removeOmapRange(from: ImageNaming.displacedPrefix, to: ImageNaming.displacedEnd))
    }

    /// Enables `exclusive-lock`. Ceph clients without a watch may have writes in flight, so they count as writers until
    /// they are blocklisted.
    static func enable(in context: any ObjectContext) throws(ClassFailure) {
        for var opening in try context.readOpenClients() where opening.isSilentCephClient {
            opening.record.peers = []
            try context.setOmap(opening.key, opening.record.encoded)
        }
    }
}
