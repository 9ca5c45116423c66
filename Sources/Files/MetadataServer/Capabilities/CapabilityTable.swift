import FileFormat
import FileWire

/// All capabilities of a server.
struct CapabilityTable {
    private var holders: [InodeNumber: [Capability]] = [:]
    private var revocations: [ObjectIdentifier: Capability] = [:]
    private(set) var count = 0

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

    /// Whether another client holds a right on the same inode that conflicts with these.
    func conflicts(with rights: Rights, for capability: Capability) -> Bool {
        self[capability.inode].contains { $0 !== capability && $0.has.conflicts.overlaps(rights) }
    }

    mutating func add(_ capability: Capability) {
precondition(!capability.session.inodes.contains(capability.inode), "a second capability on \(capability.inode)")
        holders[capability.inode, default: []].append(capability)
        capability.session.inodes.insert(capability.inode)
        count += 1
    }

    mutating func remove(_ capability: Capability) {
precondition(self[capability.inode, capability.session] === capability, "an unknown capability on \(capability.inode)")
        holders[capability.inode]?.removeAll { $0 === capability }
        if holders[capability.inode]?.isEmpty == true { holders[capability.inode] = nil }
        capability.session.inodes.remove(capability.inode)
        capability.session.directories.remove(capability.inode)
        revocations[ObjectIdentifier(capability)] = nil
        count -= 1
    }

    /// Call it after the bits of a capability have shrunk.
    mutating func trackRevocation(of capability: Capability, now: UInt64) {
precondition(capability.has.isSuperset(of: capability.meant), "\(capability.meant) is granted, but not counted as held")
        if capability.has == capability.meant {
            if !revocations.isEmpty { revocations[ObjectIdentifier(capability)] = nil }
        } else if revocations.updateValue(capability, forKey: ObjectIdentifier(capability)) == nil {
            capability.revokedSince = now
        }
    }
}
