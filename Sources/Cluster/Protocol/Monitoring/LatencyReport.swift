import Wire

/// What an OSD has measured of its disk and its links in the last second. Monitors find slow OSDs with it.
package struct LatencyReport: Hashable, Sendable {
    /// The hardware of a store. Only equal hardware is compared.
    package struct Hardware: Hashable, Sendable {
        package var isRotational: Bool
        package var hasSeparateJournal: Bool

        package init(isRotational: Bool = false, hasSeparateJournal: Bool = false) {
            (self.isRotational, self.hasSeparateJournal) = (isRotational, hasSeparateJournal)
        }
    }

    /// The speed of a disk, in microseconds.
    package struct DiskTimes: Hashable, Sendable {
        /// The time from the start of a request to its completion. It grows with the queue.
        package var latency: UInt32
        /// The time for which the disk was busy, divided by its work. It does not grow with the queue.
        package var service: UInt32

        package init(latency: UInt32, service: UInt32) { (self.latency, self.service) = (latency, service) }

        fileprivate init(from reader: inout ByteReader) throws(WireError) {
            (latency, service) = (try reader.readU32(), try reader.readU32())
        }

        fileprivate func encode(into writer: inout ByteWriter) {
            writer.writeU32(latency)
            writer.writeU32(service)
        }
    }

    /// The traffic to another OSD.
    package struct Link: Hashable, Sendable {
        package var peer: OSDID
        /// The TCP segments that were sent, and how many of them were retransmissions.
        package var segments: UInt32 = 0
        package var retransmitted: UInt32 = 0
        /// The longest round trip of a heartbeat, in milliseconds.
        package var slowestHeartbeat: UInt32 = 0
        /// The shortest round trip of this second minus the shortest ever, in milliseconds.
        package var addedDelay: UInt32 = 0

        package init(to peer: OSDID) { self.peer = peer }
    }

    /// The maximum number of links in a report.
    package static let maxLinks = 64

    package var hardware = Hardware()
    /// The times of this second; nil if the disk was idle, or the OSD was stalled. Each request counts in proportion
    /// to its duration, so the latency shows the tail.
    package var disk: DiskTimes?
    /// The disk's work in this second: its requests, and one more unit for each 128 KiB.
    package var work: UInt32 = 0
    /// The typical times of the last seconds that had requests.
    package var usual: DiskTimes?
    package var links: [Link] = []

    package init() {}

    init(from reader: inout ByteReader) throws(WireError) {
        hardware = Hardware(isRotational: try reader.readBool(), hasSeparateJournal: try reader.readBool())
        disk = try reader.readOptional { r throws(WireError) in try DiskTimes(from: &r) }
        work = try reader.readU32()
        usual = try reader.readOptional { r throws(WireError) in try DiskTimes(from: &r) }
        links = try reader.readArray(atMost: Self.maxLinks) { r throws(WireError) in
            var link = Link(to: OSDID(try r.readI32()))
            (link.segments, link.retransmitted) = (try r.readU32(), try r.readU32())
            (link.slowestHeartbeat, link.addedDelay) = (try r.readU32(), try r.readU32())
            return link
        }
    }

    func encode(into writer: inout ByteWriter) {
        writer.writeBool(hardware.isRotational)
        writer.writeBool(hardware.hasSeparateJournal)
        writer.writeOptional(disk) { $1.encode(into: &$0) }
        writer.writeU32(work)
        writer.writeOptional(usual) { $1.encode(into: &$0) }
        writer.writeArray(links) { w, link in
            w.writeI32(link.peer.rawValue)
            for value in [link.segments, link.retransmitted, link.slowestHeartbeat, link.addedDelay] {
                w.writeU32(value)
            }
        }
    }
}
