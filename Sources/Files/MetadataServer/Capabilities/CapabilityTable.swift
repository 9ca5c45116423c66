import FileFormat
import FileWire

/// All capabilities of a server.
struct CapabilityTable {
    private var holders: [InodeNumber: [Capability]] = [:]
    private var revocations: [ObjectIdentifier: Capability] = [:]
    private(set) var count = 0

    subscript(inode: InodeNumber) -> [Capability] { holders[inode] ?? [] }

    subscript(inode: InodeNumber, session: Session) -> Capability? { holders[inode]?.first { $0.session === session } }

    /// The capabilities with an unconfirmed revocation.
    var revoking: some Collection<Capability> { revocations.values }

    /// The session with the lowest id that holds a matching capability.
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
        self[capability.inode].contains { $0 !== capability && $0.held.conflicts.overlaps(rights) }
    }

    mutating func add(_ capability: Capability) {
        precondition(
            !capability.session.inodes.contains(capability.inode), "a second capability on \(capability.inode)")
        holders[capability.inode, default: []].append(capability)
        capability.session.inodes.insert(capability.inode)
        count += 1
    }

    mutating func remove(_ capability: Capability) {
        precondition(
            self[capability.inode, capability.session] === capability, "an unknown capability on \(capability.inode)")
        holders[capability.inode]?.removeAll { $0 === capability }
        if holders[capability.inode]?.isEmpty == true { holders[capability.inode] = nil }
        capability.session.inodes.remove(capability.inode)
        capability.session.directories.remove(capability.inode)
        revocations[ObjectIdentifier(capability)] = nil
        count -= 1
    }

    /// Updates `revoking`. Call it after each revocation and each confirmation.
    mutating func trackRevocation(of capability: Capability, now: UInt64) {
        precondition(
            capability.held.isSuperset(of: capability.granted),
            "\(capability.granted) is granted, but not counted as held")
        if capability.held == capability.granted {
            if !revocations.isEmpty { revocations[ObjectIdentifier(capability)] = nil }
        } else if revocations.updateValue(capability, forKey: ObjectIdentifier(capability)) == nil {
            capability.revokedSince = now
        }
    }
}
