/// The exports that a server offers, by name. Opening one may involve a cluster and take time; connections wait for it
/// without delaying others.
public protocol ExportDirectory: AnyObject, Sendable {
    /// The type of the exports, one per server so that the data path is compiled for it.
    associatedtype Disk: Export

    /// Opens the export called `name` (valid UTF-8 of at most `Limits.stringBytes`, without NUL; empty means the
    /// default export). Called once for each connection that uses the export, and followed by one `close`; several
    /// connections may get the same object. It must be ready for calls on its event loop.
    func open(_ name: String) async throws(OpenFailure) -> Disk

    /// Opens an export for the client at address `peer`. A directory that treats all clients alike need not implement
    /// this.
    func open(_ name: String, for peer: String) async throws(OpenFailure) -> Disk

    /// Returns an export's description without opening it, because clients that list exports request the description of
    /// every export.
    func describe(_ name: String) async throws(OpenFailure) -> ExportDescription

    /// The names that `open` accepts, for clients that ask. Names longer than `Limits.listedNameBytes` are left out of
    /// the reply.
    func list() async throws(OpenFailure) -> [String]

    /// Called when a connection no longer needs `export` and all its operations have completed.
    func close(_ export: Disk) async
}

extension ExportDirectory {
    /// Opens the export for all clients alike.
    public func open(_ name: String, for peer: String) async throws(OpenFailure) -> Disk { try await open(name) }
}

/// Why an export could not be opened or the exports not listed.
public struct OpenFailure: Error, Hashable, Sendable, CustomStringConvertible {
    /// The kind of failure, as reported to the client.
    public enum Kind: Hashable, Sendable {
        /// There is no export of that name (NBD_REP_ERR_UNKNOWN).
        case notFound
        /// The export exists, but this client is denied access, perhaps temporarily (NBD_REP_ERR_POLICY).
        case refused
        /// The export is available over TLS only (NBD_REP_ERR_TLS_REQD).
        case needsEncryption
        /// The name or request is invalid (NBD_REP_ERR_INVALID).
        case invalid
        /// The cluster is unreachable (NBD_REP_ERR_UNKNOWN, with a text that says so).
        case unavailable
        /// The server is stopping (NBD_REP_ERR_SHUTDOWN).
        case shutdown
    }

    /// The kind of failure, as reported to the client.
    public let kind: Kind
    /// One line for the user of the client, naming the export and what to do. Cut to `Limits.errorTextBytes` on the wire.
    public let description: String

    /// A failure of `kind` with a line for the user.
    public init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }
}

/// What clients learn about an export before they use it. Everything except the size is fixed while the export is open.
public struct ExportDescription: Hashable, Sendable {
    /// The name clients see, for example the image spec in its full form.
    public var name: String
    /// A human-readable line, sent as NBD_INFO_DESCRIPTION.
    public var summary: String
    /// Present size in bytes.
    public var size: UInt64
    /// Whether all changes are refused (EPERM).
    public var isReadOnly: Bool
    /// The required alignment of requests, and the most efficient size.
    public var blockSizes: BlockSizes
    /// What the export can do beyond reading, writing and flushing.
    public var features: ExportFeatures
    /// The contexts that `Export.status` supports.
    public var contexts: [ExportContext]

    public init(
        name: String, summary: String, size: UInt64, isReadOnly: Bool = false, blockSizes: BlockSizes = BlockSizes(),
        features: ExportFeatures = [], contexts: [ExportContext] = []
    ) {
        self.name = name
        self.summary = summary
        self.size = size
        self.isReadOnly = isReadOnly
        self.blockSizes = blockSizes
        self.features = features
        self.contexts = contexts
    }
}

/// A metadata context, which clients can query with block status requests ("Metadata querying").
public struct ExportContext: Hashable, Sendable {
    /// The name in the protocol's form: a namespace, a colon, and the rest.
    public var name: String
    /// The export's own id for the context.
    public var id: UInt64

    public init(name: String, id: UInt64) {
        self.name = name
        self.id = id
    }

    /// The name of the context that every client knows: where an export has data.
    public static let allocationName = "base:allocation"
}

extension TransmissionFlags {
    /// The transmission flags for an export. Flushes, FUA and CACHE (a hint that this server may ignore) are always
    /// offered.
    package init(for export: ExportDescription, _ format: NegotiatedOptions.ReplyFormat = .simple) {
        self = [.hasFlags, .sendFlush, .sendFUA, .sendCache]
        if format != .simple { insert(.sendDF) }
        if export.features.contains(.multipleConnections) { insert(.multipleConnections) }
        if export.isReadOnly {
            insert(.readOnly)
            return
        }
        if export.features.contains(.trim) { insert(.sendTrim) }
        if export.features.contains(.writeZeroes) { insert(.sendWriteZeroes) }
        if export.features.isSuperset(of: [.writeZeroes, .fastZero]) { insert(.sendFastZero) }
    }
}
