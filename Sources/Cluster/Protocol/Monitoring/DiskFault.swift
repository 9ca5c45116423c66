import Wire

/// Why an OSD's disk is out of service.
public struct DiskFault: Hashable, Sendable {
    public enum Kind: String, Sendable {
        /// An operation has failed, and the OSD has stopped.
        case failed
        /// An operation hangs. The OSD comes back when it completes.
        case hangs
    }

    public var kind: Kind
    /// A human-readable reason.
    public var cause: String

    private static let maxCauseLength = 256

    /// A fault of this kind. A long cause is cut.
    public init(_ kind: Kind, _ cause: String) {
        (self.kind, self.cause) = (kind, String(cause.prefix(Self.maxCauseLength)))
    }

    /// Parses `text`; nil if it is not in that form.
    public init?(text: String) {
        let fields = text.split(separator: ": ", maxSplits: 1, omittingEmptySubsequences: false)
        guard fields.count == 2, let kind = Kind(rawValue: String(fields[0])) else { return nil }
        self.init(kind, String(fields[1]))
    }

    /// The form that is sent and stored: `failed: CAUSE`.
    public var text: String { "\(kind.rawValue): \(cause)" }
}
