import RADOS

/// Who opens an image, and how it wants to change it.
public struct ImageUser: Sendable {
    /// Whose changes wait for whom.
    public enum Rule: Sendable {
        /// The first change takes the image over from whoever had it.
        case alone
        /// Several hosts change it at once, as cluster file systems do.
        case shared
    }

    /// How it changes the image.
    public var rule: Rule
    /// Who uses the image through this opening, for people: a client's address, for example.
    public var peer: String
    /// What stays the same when its clients connect anew. Whoever lost the image while he was connected does not get it back by
    /// that. Empty where clients do not connect anew.
    public var seat: String {
        didSet { seat = Self.cut(seat) }
    }
    /// Takes the image from nobody: opening it fails while another has it open to change it, and changes fail once another does.
    public var yields = false
    /// True for the name of a client whose process has certainly ended, so that nobody waits for its answer.
    public var hasEnded: @Sendable (_ client: String) -> Bool

    /// A user; one that takes the image for itself unless said otherwise.
    public init(
        rule: Rule = .alone, peer: String = "", seat: String = "",
        hasEnded: @escaping @Sendable (_ client: String) -> Bool = { ClientName.hasEnded($0) }
    ) {
        self.rule = rule
        self.peer = Self.cut(peer)
        self.seat = Self.cut(seat)
        self.hasEnded = hasEnded
    }

    static func cut(_ text: String) -> String {
        var text = text
        while text.utf8.count > OwnershipLimits.part { text.removeLast() }
        return text
    }
}
