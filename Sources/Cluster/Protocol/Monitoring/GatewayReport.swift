import Wire

/// A gateway's report to the monitors, sent as the input file of the command `gateway report`. Monitors of release 0.1
/// refuse that command, which does not affect the gateway.
public struct GatewayReport: Hashable, Sendable {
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
    package struct Incident: Hashable, Sendable {
        package var image: String
        /// The clients, or a sentence about them.
        package var text: String

        package init(image: String, text: String) { (self.image, self.text) = (image, text) }
    }

    /// The load on an image over the last seconds.
    public struct Load: Hashable, Sendable {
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
    }

    /// Sets the loads, keeping only the busiest images.
    public mutating func setLoads(_ loads: [Load]) {
        let busiest = loads.sorted {
            ($1.writes &+ $1.reads, $0.image) < ($0.writes &+ $0.reads, $1.image)
        }
        self.loads = Array(busiest.prefix(MonitorLimits.gatewayLoads))
    }

    /// An image that clients use.
    public struct Export: Hashable, Sendable {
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
    }

    /// An image that has a new writer.
    public struct Takeover: Hashable, Sendable {
        public var image: String
        /// The previous writer.
        public var previousOwner: String

        public init(image: String, previousOwner: String) { (self.image, self.previousOwner) = (image, previousOwner) }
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

    public init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("report of a gateway", supported: 1) { r, version throws(WireError) in
            var report = GatewayReport(
                name: try r.readString(atMost: MonitorLimits.gatewayName),
                addresses: try r.readArray(atMost: MonitorLimits.gatewayAddresses) { r throws(WireError) in
                    try r.readString(atMost: MonitorLimits.word)
                })
            report.exports = try r.readArray(atMost: MonitorLimits.gatewayExports) { r throws(WireError) in
                var export = Export(image: try r.readString(atMost: MonitorLimits.word), clients: [])
                export.clients = try r.readArray(atMost: MonitorLimits.gatewayClients) { r throws(WireError) in
                    try r.readString(atMost: MonitorLimits.word)
                }
                export.clientCount = try r.readU32()
                return export
            }
            (report.exportCount, report.clientCount) = (try r.readU32(), try r.readU32())
            report.takeovers = try r.readArray(atMost: MonitorLimits.gatewayTakeovers) { r throws(WireError) in
                Takeover(
                    image: try r.readString(atMost: MonitorLimits.word),
                    previousOwner: try r.readString(atMost: MonitorLimits.word))
            }
            report.isLeaving = try r.readBool()
            report.tracksCephClients = version > 2
            guard version > 1 else { return report }
            report.loads = try r.readArray(atMost: MonitorLimits.gatewayLoads) { r throws(WireError) in
                var load = Load(image: try r.readString(atMost: MonitorLimits.word))
                (load.writes, load.reads) = (try r.readU32(), try r.readU32())
                (load.writeTime, load.readTime) = (try r.readU32(), try r.readU32())
                (load.slowest, load.cause) = (try r.readU32(), try r.readString(atMost: MonitorLimits.word))
                return load
            }
            guard version > 3 else { return report }
            for list in Self.incidents { report[keyPath: list] = try Self.readIncidents(from: &r) }
            guard version > 4 else { return report }
            report.closedAtRestart = Selection(try Self.readIncidents(from: &r))
            report.closedAtRestart?.count = try r.readU32()
            return report
        }
    }

    private static func readIncidents(from reader: inout ByteReader) throws(WireError) -> [Incident] {
        try reader.readArray(atMost: MonitorLimits.gatewayTakeovers) { r throws(WireError) in
            Incident(
                image: try r.readString(atMost: MonitorLimits.word), text: try r.readString(atMost: MonitorLimits.word))
        }
    }

    private static func write(_ incidents: [Incident], to writer: inout ByteWriter) {
        writer.writeArray(incidents.prefix(MonitorLimits.gatewayTakeovers)) { w, incident in
            w.writeString(incident.image)
            w.writeString(incident.text)
        }
    }

    private static var incidents: [WritableKeyPath<GatewayReport, [Incident]>] { [\.events, \.displaced, \.waiting] }

    public var encoded: Bytes {
        .encoding { writer in
            // Monitors that only know version 1 skip the new fields.
            writer.versioned(!tracksCephClients ? 2 : closedAtRestart == nil ? 4 : 5) { w in
                w.writeString(name)
                w.writeArray(addresses) { $0.writeString($1) }
                w.writeArray(exports) { w, export in
                    w.writeString(export.image)
                    w.writeArray(export.clients) { $0.writeString($1) }
                    w.writeU32(export.clientCount)
                }
                w.writeU32(exportCount)
                w.writeU32(clientCount)
                w.writeArray(takeovers) { w, takeover in
                    w.writeString(takeover.image)
                    w.writeString(takeover.previousOwner)
                }
                w.writeBool(isLeaving)
                w.writeArray(loads) { w, load in
                    w.writeString(load.image)
                    for value in [load.writes, load.reads, load.writeTime, load.readTime, load.slowest] {
                        w.writeU32(value)
                    }
                    w.writeString(load.cause)
                }
                guard tracksCephClients else { return }
                for list in Self.incidents { Self.write(self[keyPath: list], to: &w) }
                guard let closedAtRestart else { return }
                Self.write(closedAtRestart.first, to: &w)
                w.writeU32(closedAtRestart.count)
            }
        }
    }
}
