import FileFormat
import FileWire
import Wire

/// What one client may do with one inode without asking. It does not keep the inode in memory.
final class Capability {
    let session: Session
    let inode: InodeNumber
    var id: UInt64
    /// False if the client has reached the inode only by paths that its key may not change.
    var mayWrite: Bool
    /// The sequence of the last message, and that of the last reply.
    private(set) var sequence: UInt32 = 0
    var replySequence: UInt32 = 0
    var wanted: Rights = []
    /// The bits of the last message.
    private(set) var meant: Rights = []
    /// The bits that the client may still be using.
    private(set) var has: Rights = []
    /// The messages that the client has not confirmed.
    private var unconfirmed: [(sequence: UInt32, rights: Rights)] = []
    /// The write limit that the client was told, and the one that it has asked for. It never asks twice for the same.
    var (limit, requestedLimit): (UInt64, UInt64) = (0, 0)
    /// True if the inode may list the session among its writers.
    var isWriter = false
    /// When the client last changed the entries of this directory.
    var lastChange: UInt64?
    /// When the revocation began, if one is in progress.
    var revokedSince: UInt64 = 0

    init(of session: Session, on inode: InodeNumber, id: UInt64, mayWrite: Bool) {
        (self.session, self.inode, self.id, self.mayWrite) = (session, inode, id, mayWrite)
    }

    /// The upper bits of an id tell the capabilities of one client and inode apart. The others sign its rights.
    static let serialShift: UInt64 = 41

    func matches(_ other: UInt64) -> Bool { id >> Self.serialShift == other >> Self.serialShift }

    /// True if the inode is a file that the client may have open.
    var usesData: Bool { has.union(wanted).overlaps([.cacheData, .read, .write, .buffer]) }

    /// Notes a message with these bits, and returns its content.
    func tell(_ rights: Rights) -> Grant {
        sequence &+= 1
        (meant, has) = (rights, has.union(rights))
        unconfirmed.removeAll { rights.isSuperset(of: $0.rights) }
        unconfirmed.append((sequence, rights))
        var grant = Grant()
        (grant.id, grant.sequence, grant.issueSequence) = (id, sequence, replySequence)
        (grant.rights, grant.wanted, grant.limit) = (rights, wanted, limit)
        return grant
    }

    /// The client uses only these bits as of a message. Later messages may give it more.
    func confirm(_ rights: Rights, asOf seen: UInt32) {
        unconfirmed.removeAll { !Self.isLater($0.sequence, than: seen) }
        has.formIntersection(unconfirmed.reduce(rights) { $0.union($1.rights) })
        meant.formIntersection(has)
    }

    /// Sequences wrap around.
    static func isLater(_ one: UInt32, than other: UInt32) -> Bool { Int32(bitPattern: one &- other) > 0 }

    /// Takes the bits that a client reports to a new server.
    func restore(_ rights: Rights) { (meant, has) = (rights, rights) }
}

/// All capabilities of a server.
struct CapabilityTable {
    private var holders: [InodeNumber: [Capability]] = [:]
    private var revocations: [ObjectIdentifier: Capability] = [:]
    private(set) var count = 0
    var lastSerial: UInt64 = 0
    /// The inodes for which a review is queued.
    var underReview: Set<InodeNumber> = []

    subscript(inode: InodeNumber) -> [Capability] { holders[inode] ?? [] }

    subscript(inode: InodeNumber, session: Session) -> Capability? { holders[inode]?.first { $0.session === session } }

    /// Those whose clients still have bits that they were told to give up.
    var revoking: some Collection<Capability> { revocations.values }

    /// The client with the lowest id that has such a capability.
    func holder(where isWanted: (Capability) -> Bool) -> Session? {
        var found: Session?
        for capability in holders.values.joined()
        where capability.session.id < found?.id ?? .max && isWanted(capability) {
            found = capability.session
        }
        return found
    }

    func inodes(where isWanted: (Capability) -> Bool) -> [InodeNumber] {
        holders.compactMap { $0.value.contains(where: isWanted) ? $0.key : nil }.sorted()
    }

    mutating func add(_ capability: Capability) {
        holders[capability.inode, default: []].append(capability)
        capability.session.inodes.insert(capability.inode)
        count += 1
    }

    mutating func remove(_ capability: Capability) {
        holders[capability.inode]?.removeAll { $0 === capability }
        if holders[capability.inode]?.isEmpty == true { holders[capability.inode] = nil }
        capability.session.inodes.remove(capability.inode)
        capability.session.directories.remove(capability.inode)
        revocations[ObjectIdentifier(capability)] = nil
        count -= 1
    }

    /// Call it after the bits of a capability have shrunk.
    mutating func trackRevocation(of capability: Capability, now: UInt64) {
        if capability.has == capability.meant {
            if !revocations.isEmpty { revocations[ObjectIdentifier(capability)] = nil }
        } else if revocations.updateValue(capability, forKey: ObjectIdentifier(capability)) == nil {
            capability.revokedSince = now
        }
    }
}

/// How the holders of an inode use it. It decides which bits each should have.
struct Sharing {
    private let inode: Inode
    private let now: UInt64
    private var (holders, users, writers) = (0, 0, 0)
    /// The bits that at least one holder has, and those that at least two have.
    private var (once, twice): (Rights, Rights) = ([], [])

    init(of inode: Inode, among capabilities: [Capability], now: UInt64) {
        (self.inode, self.now, holders) = (inode, now, capabilities.count)
        for capability in capabilities {
            if writes(capability) { writers += 1 }
            if writes(capability) || inode.isRegular && capability.wanted.contains(.read) { users += 1 }
            noteGranted(capability.has)
        }
    }

    /// A directory's writers are the clients that have changed it within a tenth of a second.
    private func writes(_ capability: Capability) -> Bool {
        guard inode.isDirectory else { return capability.mayWrite && capability.wanted.overlaps(.writing) }
        return capability.lastChange.map { now - $0 < 100 } ?? false
    }

    /// One user who writes gets everything. Readers cache. Several users with a writer among them cache nothing.
    func policy(for capability: Capability) -> Rights {
        var content: Rights =
            if holders == 1 { .content } else if writers == 0 { .reading } else if users > 1 {
                [.read, .write]
            } else if writes(capability) { .content } else { [] }
        // Other bits would allow asynchronous changes of a directory.
        if !inode.isRegular { content.formIntersection([.cacheSize, .changeSize]) }
        // New files inherit from the mode of their directory, so the server must know that.
        let rights = content.union(.shared).union(holders == 1 && !inode.isDirectory ? .changeOwner : [])
        return capability.mayWrite ? rights : rights.subtracting(.changing)
    }

    /// The bits that conflict with those of the other holders.
    func conflicts(for capability: Capability) -> Rights { twice.union(once.subtracting(capability.has)).conflicts }

    /// A holder has got bits that it did not have.
    mutating func noteGranted(_ rights: Rights) {
        (twice, once) = (twice.union(once.intersection(rights)), once.union(rights))
    }
}
