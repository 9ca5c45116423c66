import Wire

/// A gateway's report to the monitors, sent as the input file of the command `gateway report`. Monitors of release 0.1
/// refuse that command, which does not affect the gateway.
public struct GatewayReport: Hashable, Sendable, WireRecord {
    /// The host name, plus the listen address if the host may run several gateways.
    public var name: String
    /// Where clients reach the gateway.
    public var addresses: [String]
    /// The images in use, by name. The list may be truncated.
    public var exports: [Export] = []
    /// How many images are in use, and by how many clients.
    public var exportCount: UInt32 = 0
    public var clientCount: UInt32 = 0
    /// Images that the gateway has taken over from others since its last report.
    public var takeovers: [Takeover] = []
    /// True for a gateway that is stopping, so that it is not reported as missing.
    public var isLeaving = false
    /// True for a gateway that queries how Ceph's clients use images (`osd images`). Gateways of earlier releases do
    /// not.
    public var tracksCephClients = true
    /// The load on the busiest images.
    public private(set) var loads: [Load] = []
    /// Clients that have lost an image to something other than a gateway, or were dropped, since the last report.
    package var events: [Incident] = []
    /// Clients whose writes have failed in the last minute because they are not allowed to write.
    package var displaced: [Incident] = []
    /// Clients whose writes wait for space.
    package var waiting: [Incident] = []

    /// The clients whose connections a restart of the gateway closes. Nil if the gateway does not tell.
    package var closedAtRestart: Selection?

    /// The first few of `count` clients.
    package struct Selection: Hashable, Sendable {
        package var first: [Incident]
        package var count: UInt32

        package init(_ all: [Incident]) {
            (first, count) = (Array(all.prefix(MonitorLimits.gatewayTakeovers)), UInt32(all.count))
        }
    }

    /// Something that has happened to the clients of an image.
    package struct Incident: Hashable, Sendable, WireRecord {
        package var image: String
        /// The clients, or a sentence about them.
        package var text: String

        package init(image: String, text: String) { (self.image, self.text) = (image, text) }

        package init(fields: inout Fields<Self>) throws(WireError) {
            image = try fields.next(\.image, atMost: MonitorLimits.word)
            text = try fields.next(\.text, atMost: MonitorLimits.word)
        }
    }

    /// The load on an image over the last seconds.
    public struct Load: Hashable, Sendable, WireRecord {
        public var image: String
        /// Requests per second, and their latency in microseconds.
        public var writes: UInt32 = 0
        public var reads: UInt32 = 0
        public var writeTime: UInt32 = 0
        public var readTime: UInt32 = 0
        /// The latency of the slowest request in the last minutes, in microseconds, and its main cause.
        public var slowest: UInt32 = 0
        public var cause = ""

        /// An idle image.
        public init(image: String) { self.image = image }

        public init(fields: inout Fields<Self>) throws(WireError) {
            image = try fields.next(\.image, atMost: MonitorLimits.word)
            writes = try fields.next(\.writes)
            reads = try fields.next(\.reads)
            writeTime = try fields.next(\.writeTime)
            readTime = try fields.next(\.readTime)
            slowest = try fields.next(\.slowest)
            cause = try fields.next(\.cause, atMost: MonitorLimits.word)
        }
    }

    /// Sets the loads, keeping only the busiest images.
    public mutating func setLoads(_ loads: [Load]) {
        let busiest = loads.sorted {
            ($1.writes &+ $1.reads, $0.image) < ($0.writes &+ $0.reads, $1.image)
        }
        self.loads = Array(busiest.prefix(MonitorLimits.gatewayLoads))
    }

    /// An image that clients use.
    public struct Export: Hashable, Sendable, WireRecord {
        public var image: String
        /// Readable names of the clients that use the image. The list may be truncated.
        public var clients: [String]
        /// The total number of clients.
        public var clientCount: UInt32

        /// An export that these clients use.
        public init(image: String, clients: [String]) {
            self.image = image
            self.clients = Array(clients.prefix(MonitorLimits.gatewayClients))
            clientCount = UInt32(clients.count)
        }

        public init(fields: inout Fields<Self>) throws(WireError) {
            image = try fields.next(\.image, atMost: MonitorLimits.word)
            clients = try fields.next(\.clients, atMost: MonitorLimits.gatewayClients, eachAtMost: MonitorLimits.word)
            clientCount = try fields.next(\.clientCount)
        }
    }

    /// An image that has a new writer.
    public struct Takeover: Hashable, Sendable, WireRecord {
        public var image: String
        /// The previous writer.
        public var previousOwner: String

        public init(image: String, previousOwner: String) { (self.image, self.previousOwner) = (image, previousOwner) }

        public init(fields: inout Fields<Self>) throws(WireError) {
            image = try fields.next(\.image, atMost: MonitorLimits.word)
            previousOwner = try fields.next(\.previousOwner, atMost: MonitorLimits.word)
        }
    }

    /// Sets which images are in use, and by which clients.
    public mutating func use(_ exports: [Export]) {
        self.exports = Array(exports.sorted { $0.image < $1.image }.prefix(MonitorLimits.gatewayExports))
        exportCount = UInt32(exports.count)
        clientCount = exports.reduce(0) { $0 + $1.clientCount }
    }

    /// The report of a gateway that has no clients.
    public init(name: String, addresses: [String]) {
        (self.name, self.addresses) = (name, Array(addresses.prefix(MonitorLimits.gatewayAddresses)))
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        // Monitors that only know version 1 skip the new fields.
        let version = try fields.versioned("report of a gateway") {
            .skippable(!$0.tracksCephClients ? 2 : $0.closedAtRestart == nil ? 4 : 5)
        }
        name = try fields.next(\.name, atMost: MonitorLimits.gatewayName)
        addresses = try fields.next(\.addresses, atMost: MonitorLimits.gatewayAddresses, eachAtMost: MonitorLimits.word)
        exports = try fields.next(\.exports, atMost: MonitorLimits.gatewayExports)
        exportCount = try fields.next(\.exportCount)
        clientCount = try fields.next(\.clientCount)
        takeovers = try fields.next(\.takeovers, atMost: MonitorLimits.gatewayTakeovers)
        isLeaving = try fields.next(\.isLeaving)
        tracksCephClients = version > 2
        if version > 1 { loads = try fields.next(\.loads, atMost: MonitorLimits.gatewayLoads) }
        guard version > 3 else { return }
        events = try fields.incidents { $0.events }
        displaced = try fields.incidents { $0.displaced }
        waiting = try fields.incidents { $0.waiting }
        guard version > 4 else { return }
        closedAtRestart = Selection(try fields.incidents { $0.closedAtRestart?.first ?? [] })
        closedAtRestart?.count = try fields.next(present: \.closedAtRestart?.count)
    }
}

extension Fields<GatewayReport> {
    /// A list of incidents. One that exceeds the limit is cut.
    fileprivate mutating func incidents(_ list: (Record) -> [Record.Incident]) throws(WireError) -> [Record.Incident] {
        let limit = MonitorLimits.gatewayTakeovers
        return try derived([Record.Incident].self, atMost: limit) { Array(list($0).prefix(limit)) }
    }
}
