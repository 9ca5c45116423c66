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

        /// The bits that the client must not have in this state.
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

    /// The upper bits of an id tell the capabilities of one client and inode apart. The others sign its rights.
    static let serialShift: UInt64 = 41

    func matches(_ other: UInt64) -> Bool { id >> Self.serialShift == other >> Self.serialShift }

    /// True if the inode is a file that the client may have open.
    var usesData: Bool { has.union(wanted).overlaps(.data) }

    /// The bits that the client was told to give up, and may still be using.
    var revoked: Rights { has.subtracting(meant) }

    private func usesGrantTable(_ inode: Inode) -> Bool { inode.isRegular && omittedRule != .grantOnlyKnownSets }

    /// The bits for a message that grants.
    func rights(adding available: Rights, for inode: Inode) -> Rights {
        usesGrantTable(inode) ? GrantTable.grow(meant, by: available) : meant.union(available)
    }

    /// The bits for a message that revokes.
    func rights(within allowed: Rights, for inode: Inode) -> Rights {
        usesGrantTable(inode) ? GrantTable.shrink(meant, to: allowed) : meant.intersection(allowed)
    }

    /// Notes a message with these bits, and returns its content.
    func tell(_ rights: Rights, for inode: Inode) -> Grant {
        precondition(!usesGrantTable(inode) || GrantTable.allows(rights, after: meant), "clients cannot work with \(rights)")
        precondition(mayWrite || !rights.subtracting(meant).overlaps(.changing), "read-only \(session.name) gets \(rights) on \(self.inode)")
sequence &+= 1
        if sequence &- (resizeSequence ?? sequence) > 1 << 30 { resizeSequence = nil }
        (meant, has) = (rights, has.union(rights))
        unconfirmed.removeAll { rights.isSuperset(of: $0.rights) }
        unconfirmed.append((sequence, rights))
        trackPages()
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
        trackPages()
    }

    private func trackPages() {
        guard omittedRule != .dropMappedPages else { return pages = .current }
        if pages == .dropping, !has.contains(.cacheData) { pages = .current }
        if session.isLinux, meant.contains(.read), !meant.contains(.cacheData) { pages = .stale }
    }

    func noteResize() { resizeSequence = sequence }

    /// True for a report that the client made before the size was set. Linux sends its reports after it has dropped its
    /// lock, so a flush can arrive later than the report that gives up the bits.
    func predatesResize(_ seen: UInt32) -> Bool { resizeSequence.map { !Self.isLater(seen, than: $0) } ?? false }

    /// Sequences wrap around.
    static func isLater(_ one: UInt32, than other: UInt32) -> Bool { Int32(bitPattern: one &- other) > 0 }

    /// Takes the bits that a client reports to a new server. The former one may have been dropping its pages.
    func restore(_ rights: Rights) {
        (meant, has) = (rights, rights)
        guard session.isLinux, !rights.contains([.cacheData, .read]) else { return }
        pages = rights.contains(.cacheData) ? .dropping : .stale
    }
}
