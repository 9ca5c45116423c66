import Protocol
import RADOS
import Storage
import Wire

/// A session that wants to become the owner.
package struct Claimant: Sendable {
    /// The header's entry while it owns the image.
    package var entry: ImageOwner
    package var attachment: UInt64?
    package var connection: DeviceConnection?
    /// See `ImageUser.sharedDevice`.
    package var sharedDevice: DeviceConnection?
    /// The current time, in seconds since 1970.
    package var now: UInt64
    /// True for the name of a process that has certainly ended.
    package var hasEnded: @Sendable (String) -> Bool
    /// True for an owner that took over after the session's waiting write had arrived.
    package var isUnreported: @Sendable (ImageOwner) -> Bool
    /// Set if the session only inherits the image: the client instance that must still be the owner. Its requests
    /// must have ended.
    package var predecessor: UInt64?
    /// Set if the session is one of a host's paths: its client instance.
    var path: UInt64?

    package init(
        _ entry: ImageOwner, attachment: UInt64? = nil, connection: DeviceConnection? = nil, now: UInt64,
        hasEnded: @escaping @Sendable (String) -> Bool,
        isUnreported: @escaping @Sendable (ImageOwner) -> Bool = { _ in false }
    ) {
        (self.entry, self.attachment, self.now) = (entry, attachment, now)
        (self.hasEnded, self.isUnreported) = (hasEnded, isUnreported)
        // Writers that share an image do not displace each other.
        self.connection = entry.isShared ? nil : connection
    }
}

/// Decides who may take an image over, from one atomic read of the header's ownership entries.
///
/// `verdict` decides, and `claim` records the new owner if none of these entries has changed. `Takeover` then ends the
/// writes of earlier owners, and `Ownership` keeps a session from writing at any other time. Together they ensure:
///
/// 1. No write that was sent under an earlier ownership is applied after one of a later ownership.
/// 2. A writer that nobody has displaced is never locked out.
///
/// docs/internals/ownership.md says what is known of each kind of writer.
struct OwnershipRecords {
    enum Verdict: Equatable {
        case admitted
        /// The claimant may try again when the image has another owner.
        case refused(by: ImageOwner)
        /// This owner has displaced the claimant, which may try again when the owner has left.
        case displaced(by: ImageOwner)
        /// The claimant may never write again.
        case barred
        /// The claimant is an old connection of a block device that has reconnected since.
        case superseded
    }

    private static let keys = [
        ImageNaming.owner, ImageNaming.pausedOwner, ImageNaming.attachments, ImageNaming.devices,
        ImageNaming.lastDevice, ImageNaming.unformatted, ImageNaming.activePaths, RenewedDevices.key,
    ]
    /// The maximum number of displacement records that one claim updates or removes.
    private static let updatedMarks = 8

    private let stored: [Bytes: Bytes]
    let watchers: [Watcher]
    let owner: ImageOwner?
    /// The Ceph client that has released the lock temporarily, if it still has a watch.
    private let pausedOwner: ImageOwner?
    private let attachments: ImageAttachments
    let activePaths: ActivePaths
    private let devices: DeviceHistory
    private let lastDevice: DeviceConnection?
    private let renewed: RenewedDevices
    /// The keys of displaced seats, and when their clients were last connected; 0 if they still are.
    private let marks: [(key: Bytes, leftAt: UInt64)]

    /// The request whose outputs `init` decodes. It fails while the image is being removed or rolled back.
    static func readOperations(for seat: String) -> [ObjectOperation] {
        guards + [
            .getOmap(keys: keys + [ImageNaming.displacedKey(seat)]),
            .listOmap(after: .empty, prefix: ImageNaming.displacedPrefix, limit: ImageLimits.listing), .listWatchers,
        ]
    }

    private static var guards: [ObjectOperation] {
        [
            .assertExists, .compareOmap(key: ImageNaming.removing, expected: nil),
            .compareOmap(key: ImageNaming.rollingBack, expected: nil),
        ]
    }

    init(decoding outputs: [Bytes]) throws(WireError) {
        let first = Self.guards.count
        guard outputs.count == first + 3 else { throw WireError("an answer is missing") }
        var stored: [Bytes: Bytes] = [:]
        var marks: [(key: Bytes, leftAt: UInt64)] = []
        for output in outputs[first...first + 1] {
            let entries = try [KeyValue](decoding: output, atMost: Int(ImageLimits.listing))
            for entry in entries where stored.updateValue(entry.value, forKey: entry.key) == nil {
                var value = ByteReader(entry.value)
                if !Self.keys.contains(entry.key) { marks.append((entry.key, try value.readU64())) }
            }
        }
        let watchers = try [Watcher](decoding: outputs[first + 2])
        let paused = try stored[ImageNaming.pausedOwner].map(ImageOwner.init(decoding:))
        owner = try stored[ImageNaming.owner].map(ImageOwner.init(decoding:))
        pausedOwner = watchers.contains { $0.client == paused?.client } ? paused : nil
        attachments = try stored[ImageNaming.attachments].map(ImageAttachments.init(decoding:)) ?? ImageAttachments()
        activePaths = try stored[ImageNaming.activePaths].map(ActivePaths.init(decoding:)) ?? ActivePaths()
        devices = try stored[ImageNaming.devices].map(DeviceHistory.init(decoding:)) ?? DeviceHistory()
        lastDevice = try stored[ImageNaming.lastDevice].map(DeviceConnection.init(decoding:))
        renewed = try stored[RenewedDevices.key].map(RenewedDevices.init(decoding:)) ?? RenewedDevices()
        (self.stored, self.marks, self.watchers) = (stored, marks, watchers)
    }

    // MARK: The verdict

    func verdict(on claimant: Claimant) -> Verdict {
        guard attachments.allowWrites(of: claimant.attachment) else { return .barred }
        // A path writes only after its host has confirmed it.
        if claimant.path != nil { return .admitted }
        if let predecessor = claimant.predecessor { return owner?.client == predecessor ? .admitted : .barred }
        if let connection = claimant.connection {
            if let lastDevice, lastDevice.device == connection.device {
                guard lastDevice.number <= connection.number else { return .superseded }
                // Only a client of Ceph may have had the image since.
                if owner?.seat == claimant.entry.seat { return .admitted }
            } else if devices.contains(connection.device), !renewed.admit(connection) {
                return .barred
            }
        }
        guard let writer = owner ?? pausedOwner, writer != claimant.entry else { return .admitted }
        // The client may have moved to that owner while the session could not reach the cluster. A takeover notifies all
        // reachable sessions, so the image was not taken before the change arrived.
        if claimant.isUnreported(writer) { return .refused(by: writer) }
        let key = ImageNaming.displacedKey(claimant.entry.seat)
        guard writer.seat != claimant.entry.seat, claimant.connection.map(renewed.admit) != true,
            let mark = marks.first(where: { $0.key == key }),
            Self.mayReturn(mark.leftAt, now: claimant.now), !mayBeFormerConnection(writer, of: claimant)
        else { return .admitted }
        return .displaced(by: writer)
    }

    /// True if the owner is on the claimant's machine, and the owner's gateway has ended. The claimant's client may
    /// have used that gateway earlier, and must not be locked out by its own former connection.
    private func mayBeFormerConnection(_ owner: ImageOwner, of claimant: Claimant) -> Bool {
        guard Seat.areOnOneMachine(owner.seat, claimant.entry.seat) else { return false }
        // For a gateway on another host, only its watch shows whether it is alive.
        return claimant.hasEnded(owner.process) || Seat.isRemote(owner.seat) && !isWatching(owner)
    }

    func isWatching(_ owner: ImageOwner) -> Bool { watchers.contains { $0.client == owner.client } }

    /// Whether clients that disconnected at `leftAt` (0 if they are connected) are still there, or may come back.
    private static func mayReturn(_ leftAt: UInt64, now: UInt64) -> Bool {
        leftAt == 0 || now < leftAt + OwnershipLimits.returnSeconds
    }

    // MARK: The claim

    /// The request that changes only the active paths. It fails with ECANCELED if they have changed.
    func updatePaths(_ change: (inout ActivePaths) -> Void) -> [ObjectOperation] {
        var paths = activePaths
        change(&paths)
        let key = ImageNaming.activePaths
        return [
            .tryWhenFull, .compareOmap(key: key, expected: stored[key]),
            .setOmap(entries: [KeyValue(key, paths.encoded)]),
        ]
    }

    /// The owner that a claim displaces. Nil if the owner serves the same clients as the claimant, or if the owner's
    /// clients are not expected to reconnect.
    func displacedOwner(by claimant: Claimant) -> ImageOwner? {
        guard let owner, !owner.seat.isEmpty, owner.seat != claimant.entry.seat, claimant.predecessor == nil else {
            return nil
        }
        return Seat.isDevice(owner.seat) || Self.mayReturn(owner.leftAt, now: claimant.now) ? owner : nil
    }

    /// The request that makes an admitted claimant the owner, and stores `handleRecord`. It fails with ECANCELED if the records
    /// have changed.
    func claim(for claimant: Claimant, handleRecord: KeyValue) -> [ObjectOperation] {
        let own = ImageNaming.displacedKey(claimant.entry.seat)
        var entries = [KeyValue(ImageNaming.owner, claimant.entry.encoded), handleRecord]
        var removed = [ImageNaming.lock, ImageNaming.pausedOwner, own]
        if let formatter = stored[ImageNaming.unformatted], formatter != claimant.attachment.map(ImageNaming.number) {
            removed.append(ImageNaming.unformatted)
        }
        if let connection = claimant.connection {
            var devices = devices
            devices.add(connection.device)
            entries += [
                KeyValue(ImageNaming.devices, devices.encoded), KeyValue(ImageNaming.lastDevice, connection.encoded),
            ]
            var others = renewed
            others.remove(connection.device)
            if others != renewed { entries.append(KeyValue(RenewedDevices.key, others.encoded)) }
        } else {
            removed.append(ImageNaming.lastDevice)
        }
        if let path = claimant.path, let attachment = claimant.attachment {
            var paths = activePaths
            paths.prune(to: attachments)
            paths[attachment] = path
            entries.append(KeyValue(ImageNaming.activePaths, paths.encoded))
        }
        if let former = displacedOwner(by: claimant) {
            entries.append(KeyValue(ImageNaming.displacedKey(former.seat), ImageNaming.number(former.leftAt)))
        }
        // A killed gateway never records when its clients left. Their record starts to expire once the image has had no
        // owner.
        let outdated = marks.filter {
            $0.key != own && ($0.leftAt == 0 ? owner == nil : !Self.mayReturn($0.leftAt, now: claimant.now))
        }
        .prefix(Self.updatedMarks)
        for mark in outdated {
            if mark.leftAt == 0 {
                entries.append(KeyValue(mark.key, ImageNaming.number(claimant.now)))
            } else {
                removed.append(mark.key)
            }
        }
        // The list of devices changes only together with the last device.
        let read = Self.keys.filter { $0 != ImageNaming.devices } + [own] + outdated.map(\.key)
        return [.tryWhenFull] + Self.guards + read.map { .compareOmap(key: $0, expected: stored[$0]) }
            + [.removeOmap(keys: removed), .setOmap(entries: entries)]
    }
}
