import RADOS

/// Who opens an image, and how it wants to change it.
public struct ImageUser: Sendable {
    /// How the writes of different clients are coordinated.
    public enum Rule: Sendable {
        /// The first change takes the image over from its previous owner.
        case alone
        /// Several hosts write to the image at once, as cluster file systems do.
        case shared
    }

    /// How this user's writes are coordinated with other clients.
    public var rule: Rule
    /// A readable description of who uses the image through this session, such as a client's address.
    public var peer: String
    /// An identity that stays the same when the user's clients reconnect. A client that lost the image while connected
    /// does not get it back by reconnecting. Empty if clients do not reconnect.
    public var seat: String {
        didSet { seat = Self.truncated(seat) }
    }
    /// If true, this user never displaces another. Opening fails while another client has the image open for writing,
    /// and changes fail once one does.
    public var yields = false
    /// False if a user that yields opens the image without regard to other clients.
    package var checksForUsers = true
    /// The number of the attachment under which this user writes. An image that requires attachments refuses all changes
    /// without one.
    public var attachment: UInt64? {
        didSet { if let attachment { seat = Seat.attachment(attachment) } }
    }
    /// On whose behalf the image is opened.
    package var actor = ImageActor.user
    /// Set if the user is one connection of a block device.
    package var connection: DeviceConnection?
    /// The same for a shared image, where the connection replaces only those of its own device.
    package var sharedDevice: DeviceConnection?
    /// Set if the user is one of a host's paths. It must have an attachment, and must not reopen.
    package var pathHost: (any PathHost)?
    package var pathAttachment: UInt64? { pathHost == nil ? nil : attachment }
    /// If true, the session continues as a new client instance when a command has blocklisted it for being slow.
    package var reopens = false
    /// True for the name of a client whose process has certainly ended, so that its reply is not awaited.
    public var hasEnded: @Sendable (_ client: String) -> Bool

    /// By default, the user takes the image exclusively.
    public init(
        rule: Rule = .alone, peer: String = "", seat: String = "",
        hasEnded: @escaping @Sendable (_ client: String) -> Bool = { ClientName.hasEnded($0) }
    ) {
        self.rule = rule
        self.peer = Self.truncated(peer)
        self.seat = Self.truncated(seat)
        self.hasEnded = hasEnded
    }

    static func truncated(_ text: String) -> String {
        var text = text
        while text.utf8.count > OwnershipLimits.maxPeerOrSeatBytes { text.removeLast() }
        return text
    }
}
