import FileFormat
import FileWire
import Wire

/// What one client may do with one inode without asking. It does not keep the inode in memory.
final class Capability {
    let session: Session
    let inode: InodeNumber
    var id: UInt64
    /// False if the client's key is read-only for every path by which the client has found this inode.
    var mayWrite: Bool
    /// The sequence numbers of the last message of any kind, and of the last reply to a request.
    private(set) var sequence: UInt32 = 0
    var replySequence: UInt32 = 0
    var wanted: Rights = []
    /// The rights that the client should have, according to the last message.
    private(set) var granted: Rights = []
    /// The rights that the client may still be using.
    private(set) var held: Rights = []
    /// The messages that the client has not confirmed.
    private var unconfirmed: [(sequence: UInt32, rights: Rights)] = []
    /// The granted and the requested write limit. The server must remember the request, because clients do not repeat
    /// it.
    var (limit, requestedLimit): (UInt64, UInt64) = (0, 0)
    /// True if the inode may list the session among its writers.
    var isWriter = false
    /// When the client last changed the entries of this directory.
    var lastChange: UInt64?
    /// The sequence of the last message before the file's size was set.
    private var resizeSequence: UInt32?
    /// When the revocation began, if one is in progress.
    var revokedSince: UInt64 = 0
    var pages = Pages.current
    private let omittedRule: CoherenceRule?

    /// Linux fills its page cache for `mmap` even without `Fc`, and trusts those pages once it gets that bit. Only a
    /// revocation of `Fc` drops them.
    enum Pages {
        case current, stale, dropping

        /// The rights that the client must not have in this state.
        var withheld: Rights {
            switch self {
            case .current: []
            case .stale: [.cacheData, .buffer]
            case .dropping: .data
            }
        }
    }

    init(of session: Session, on inode: InodeNumber, id: UInt64, mayWrite: Bool, omitting rule: CoherenceRule?) {
        omittedRule = rule
        (self.session, self.inode, self.id, self.mayWrite) = (session, inode, id, mayWrite)
    }

    /// The upper bits of a capability's id are a serial number. The lower bits are a signature of its write permission.
    static let serialShift: UInt64 = 41

    func matches(_ other: UInt64) -> Bool { id >> Self.serialShift == other >> Self.serialShift }

    /// True if the inode is a file that the client may have open.
    var usesData: Bool { held.union(wanted).overlaps(.data) }

    /// The rights that the client was told to release, and may still be using.
    var revoked: Rights { held.subtracting(granted) }

    private func usesGrantTable(_ inode: Inode) -> Bool { inode.isRegular && omittedRule != .grantOnlyKnownSets }

    /// The rights to send in a grant.
    func rights(adding available: Rights, for inode: Inode) -> Rights {
        usesGrantTable(inode) ? GrantTable.grow(granted, by: available) : granted.union(available)
    }

    /// The rights to send in a revocation.
    func rights(within allowed: Rights, for inode: Inode) -> Rights {
        usesGrantTable(inode) ? GrantTable.shrink(granted, to: allowed) : granted.intersection(allowed)
    }

    /// Records that these rights are being sent, and returns the fields for the message.
    func nextGrant(_ rights: Rights, for inode: Inode) -> Grant {
        precondition(
            !usesGrantTable(inode) || GrantTable.allows(rights, after: granted), "clients cannot work with \(rights)")
        precondition(
            mayWrite || !rights.subtracting(granted).overlaps(.changing),
            "read-only \(session.name) gets \(rights) on \(self.inode)")
        sequence &+= 1
        if sequence &- (resizeSequence ?? sequence) > 1 << 30 { resizeSequence = nil }
        (granted, held) = (rights, held.union(rights))
        unconfirmed.removeAll { rights.isSuperset(of: $0.rights) }
        unconfirmed.append((sequence, rights))
        trackPages()
        var grant = Grant()
        (grant.id, grant.sequence, grant.issueSequence) = (id, sequence, replySequence)
        (grant.rights, grant.wanted, grant.limit) = (rights, wanted, limit)
        return grant
    }

    /// Records that the client held only these rights after message `seen`. Later messages may have granted more.
    func confirm(_ rights: Rights, asOf seen: UInt32) {
        unconfirmed.removeAll { !Self.isLater($0.sequence, than: seen) }
        held.formIntersection(unconfirmed.reduce(rights) { $0.union($1.rights) })
        granted.formIntersection(held)
        trackPages()
    }

    private func trackPages() {
        guard omittedRule != .dropMappedPages else { return pages = .current }
        if pages == .dropping, !held.contains(.cacheData) { pages = .current }
        if session.isLinux, granted.contains(.read), !granted.contains(.cacheData) { pages = .stale }
    }

    func recordResize() { resizeSequence = sequence }

    /// True if the client created an update before the last resize. Linux can reorder its updates, so an old flush may
    /// arrive after it has released its rights.
    func predatesResize(_ seen: UInt32) -> Bool { resizeSequence.map { !Self.isLater(seen, than: $0) } ?? false }

    /// Sequences wrap around.
    static func isLater(_ one: UInt32, than other: UInt32) -> Bool { Int32(bitPattern: one &- other) > 0 }

    /// Restores the rights that a client reports after a takeover. The previous server may have been interrupted while
    /// it invalidated the client's page cache.
    func restore(_ rights: Rights) {
        (granted, held) = (rights, rights)
        guard session.isLinux, !rights.contains([.cacheData, .read]) else { return }
        pages = rights.contains(.cacheData) ? .dropping : .stale
    }
}
