import CephWire
import ImageFormat
import ObjectClass
import Protocol
import Storage
import Wire

/// The lock by which clients of Ceph decide who writes to an image. It is what the header says of the owner, so that an
/// image has one writer through either protocol. Whoever has a change of the whole image under way counts as holder,
/// too: without a holder to look at, clients would ask again without end.
struct ImageLock {
    /// What librbd calls it.
    static let name: Name = "rbd_lock"
    /// What it calls the locks that it takes by itself, so that those of others are told apart.
    static let tag: Name = "internal"
    private static let cookiePrefix = "auto "

    private let context: any ObjectContext
    private let header: StoredHeader
    private let watchers: [Watcher]

    /// Nil for another lock, on an object that is no header, and for an image without `exclusive-lock`.
    init?(_ name: Name, of context: any ObjectContext) throws(ClassFailure) {
        guard name == Self.name else { return nil }
        do throws(ClassFailure) { header = try StoredHeader(context) } catch .errno(Errno.noEntry) { return nil }
        guard try header.hasLock else { return nil }
        self.context = context
        watchers = try context.watchers()
    }

    // MARK: Who has it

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

    private var holder: ObjectLock.Holder? {
        get throws(ClassFailure) {
            if let change = try changeHolder { return change }
            // Ceph's clients write only as owners.
            let openings = try context.openings().filter { !$0.record.isOfCeph }
            if let owner = try header.owner {
                if let own = try ownLock?.holders.first { return own }
                // Hosts that share an image write all at once: any of them stands for all. One that has only read would
                // not answer a request for the lock.
                let owners = openings.filter {
                    $0.record.client == owner.client
                        || owner.isShared && $0.record.mayHaveWritten && $0.watcher?.isOfCeph != true
                }
                if let one = owners.first(where: { $0.watcher != nil }) ?? owners.first {
                    return holder(one.record.client, one.cookie)
                }
                // It has closed the image, and is only remembered for clients that may come back.
            }
            // Whoever has a watch is told of a new owner. The others may still have changes under way, and are shut out
            // first.
            let silent = openings.first {
                $0.record.mayHaveWritten && $0.watcher == nil && $0.record.client != context.client
            }
            return silent.map { holder($0.record.client, $0.cookie) }
        }
    }

    /// Who has a change of the whole image under way.
    private var changeHolder: ObjectLock.Holder? {
        get throws(ClassFailure) {
            guard let change = header[ImageNaming.changing] ?? header[ImageNaming.hold] else { return nil }
            let (client, cookie) = try stored(change) { r throws(WireError) in (try r.readU64(), try r.readU64()) }
            return holder(client, cookie)
        }
    }

    /// What a client of Ceph's that owns the image has said of its lock; nil if the owner is another one.
    private var ownLock: ObjectLock.State? {
        get throws(ClassFailure) {
            guard let owner = try header.owner, let value = try context.value(ImageNaming.lock) else { return nil }
            let state: ObjectLock.State
            do throws(WireError) { state = try ObjectLock.State(decoding: value) } catch {
                throw .errno(Errno.inputOutput)
            }
            return state.holders.first?.client == owner.client ? state : nil
        }
    }

    /// One of our own, or a client that an earlier release has recorded like one.
    private func holder(_ client: UInt64, _ cookie: UInt64) -> ObjectLock.Holder {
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
        try header.refuseUnusable()
        let owner = ImageOwner(client: context.client, name: context.clientName, seat: "")
        var state = ObjectLock.State()
        (state.kind, state.tag) = (.exclusive, request.tag)
        state.holders = [
            ObjectLock.Holder(
                client: context.client, cookie: request.cookie, expires: 0, name: context.clientName,
                description: request.description)
        ]
        try context.set(
            [KeyValue(ImageNaming.owner, owner.encoded), KeyValue(ImageNaming.lock, state.encoded)] + displacement)
        try context.remove([ImageNaming.pausedOwner])
        return .empty
    }

    /// Clients of the former owner that may come back do not get the image by that.
    private var displacement: [KeyValue] {
        get throws(ClassFailure) {
            guard let owner = try header.owner, !owner.seat.isEmpty else { return [] }
            return [KeyValue(ImageNaming.displacedKey(owner.seat), ImageNaming.number(owner.leftAt))]
        }
    }

    /// True if the caller owns the image under this cookie, even while a command changes the image.
    func isCallers(_ cookie: Name) throws(ClassFailure) -> Bool {
        guard let holder = try ownLock?.holders.first else { return false }
        return holder.client == context.client && holder.cookie == cookie
    }

    /// The owner has a new watch, and names its lock after that.
    func changeCookie(to cookie: Name) throws(ClassFailure) -> Bytes {
        guard var state = try ownLock else { throw .errno(Errno.busy) }
        state.holders[0].cookie = cookie
        try context.set(ImageNaming.lock, state.encoded)
        return .empty
    }

    func giveUp() throws(ClassFailure) -> Bytes {
        guard let owner = try header.owner else { throw .errno(Errno.noEntry) }
        try context.remove([ImageNaming.owner, ImageNaming.lock])
        // Until it closes the image or another one takes it, those whom it displaced do not get it back.
        try context.set([KeyValue(ImageNaming.pausedOwner, owner.encoded)])
        return .empty
    }

    /// Only a client that is gone loses it so. Before that it has been shut out, or may still have writes on their way.
    func takeAway(from entity: CephEntity, _ cookie: Name) throws(ClassFailure) -> Bytes {
        guard let holder = try holder, holder.entity == entity, holder.cookie == cookie else {
            throw .errno(Errno.noEntry)
        }
        guard !watchers.contains(where: { $0.client == holder.client }) else { throw .errno(Errno.busy) }
        // Behind a command that died, somebody may still own the image.
        guard try changeHolder == nil else {
            try context.remove([ImageNaming.changing, ImageNaming.hold])
            return .empty
        }
        let openings = try context.openings()
        var gone = openings.filter { $0.record.client == holder.client }.map(\.key)
        let isShared = try header.owner?.isShared ?? false
        if try header.owner?.client == holder.client || isShared && openings.count == gone.count {
            try context.set(displacement)
            gone += [ImageNaming.owner, ImageNaming.lock]
        }
        try context.remove(gone)
        return .empty
    }

    // MARK: The feature

    /// From now on, the image has no owner that keeps others from writing.
    static func disable(in context: any ObjectContext) throws(ClassFailure) {
        try context.remove([ImageNaming.owner, ImageNaming.lock, ImageNaming.pausedOwner])
        try context.perform(.removeOmapRange(from: ImageNaming.displacedPrefix, to: ImageNaming.displacedEnd))
    }

    /// Ceph's clients that are silent now may have writes in transit. So they count as writers until they are shut out.
    static func enable(in context: any ObjectContext) throws(ClassFailure) {
        for var opening in try context.openings() where opening.isSilentOfCeph {
            opening.record.peers = []
            try context.set(opening.key, opening.record.encoded)
        }
    }
}
