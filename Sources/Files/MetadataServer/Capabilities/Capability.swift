import FileFormat
import FileWire
import Wire

/// The rights that let one client use one inode without asking the server. A capability does not pin the inode in the
/// server's cache.
final class Capability {
    let session: Session
    let inode: InodeNumber
    var id: UInt64
    /// True if the client has reached this inode through at least one path at which its key allows writing.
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
    /// True if the session might be in the inode's `writers` list.
    var isWriter = false
    /// When the client last changed the entries of this directory.
    var lastChange: UInt64?
    /// The sequence of the last message before the file's size was set.
    private var resizeSequence: UInt32?
    /// When the revocation began, if one is in progress.
    var revokedSince: UInt64 = 0
    var pages = PageCacheState.current
    private let omittedRule: CoherenceRule?

    /// The state of a Linux client's page cache. Linux caches pages for `mmap` even without `Fc`. If it later gets
    /// `Fc`, it trusts those pages, although they can be stale. It drops them only when `Fc` is revoked.
    enum PageCacheState {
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

    func hasSameSerial(_ other: UInt64) -> Bool { id >> Self.serialShift == other >> Self.serialShift }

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
    func recordGrant(_ rights: Rights, for inode: Inode) -> Grant {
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
        updatePageCacheState()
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
        updatePageCacheState()
    }

    private func updatePageCacheState() {
        guard omittedRule != .dropMappedPages else { return pages = .current }
        if pages == .dropping, !held.contains(.cacheData) { pages = .current }
        if session.isLinux, granted.contains(.read), !granted.contains(.cacheData) { pages = .stale }
    }

    func recordResize() { resizeSequence = sequence }

    /// True if the client created an update before the last resize. Linux can reorder its updates, so an old flush may
    /// arrive after it has released its rights.
    func predatesResize(_ seen: UInt32) -> Bool { resizeSequence.map { !Self.isLater(seen, than: $0) } ?? false }

    /// Compares two sequence numbers, allowing for wraparound.
    static func isLater(_ one: UInt32, than other: UInt32) -> Bool { Int32(bitPattern: one &- other) > 0 }

    /// Restores the rights that a client reports after a takeover. The client's page cache might be stale, because the
    /// previous server might have stopped in the middle of invalidating it.
    func restore(_ rights: Rights) {
        (granted, held) = (rights, rights)
        guard session.isLinux, !rights.contains([.cacheData, .read]) else { return }
        pages = rights.contains(.cacheData) ? .dropping : .stale
    }
}
