import Wire

/// What an OSD has measured of its disk and its links in the last second. Monitors find slow OSDs with it.
package struct LatencyReport: Hashable, Sendable, WireRecord {
    /// The hardware of a store. Only equal hardware is compared.
    package struct Hardware: Hashable, Sendable {
        package var isRotational: Bool
        package var hasSeparateJournal: Bool

        package init(isRotational: Bool = false, hasSeparateJournal: Bool = false) {
            (self.isRotational, self.hasSeparateJournal) = (isRotational, hasSeparateJournal)
        }
    }

    /// The speed of a disk, in microseconds.
    package struct DiskTimes: Hashable, Sendable, WireRecord {
        /// The time from the start of a request to its completion. It grows with the queue.
        package var latency: UInt32
        /// The time for which the disk was busy, divided by its work. It does not grow with the queue.
        package var service: UInt32

        package init(latency: UInt32, service: UInt32) { (self.latency, self.service) = (latency, service) }

        package init(fields: inout Fields<Self>) throws(WireError) {
            latency = try fields.next(\.latency)
            service = try fields.next(\.service)
        }
    }

    /// The traffic to another OSD.
    package struct Link: Hashable, Sendable, WireRecord {
        package var peer: OSDID
        /// The TCP segments that were sent, and how many of them were retransmissions.
        package var segments: UInt32 = 0
        package var retransmitted: UInt32 = 0
        /// The longest round trip of a heartbeat, in milliseconds.
        package var slowestHeartbeat: UInt32 = 0
        /// The shortest round trip of this second minus the shortest ever, in milliseconds.
        package var addedDelay: UInt32 = 0

        package init(to peer: OSDID) { self.peer = peer }

        package init(fields: inout Fields<Self>) throws(WireError) {
            peer = try fields.next(\.peer)
            segments = try fields.next(\.segments)
            retransmitted = try fields.next(\.retransmitted)
            slowestHeartbeat = try fields.next(\.slowestHeartbeat)
            addedDelay = try fields.next(\.addedDelay)
        }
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

    package init(fields: inout Fields<Self>) throws(WireError) {
        hardware.isRotational = try fields.next(\.hardware.isRotational)
        hardware.hasSeparateJournal = try fields.next(\.hardware.hasSeparateJournal)
        disk = try fields.next(\.disk)
        work = try fields.next(\.work)
        usual = try fields.next(\.usual)
        links = try fields.next(\.links, atMost: Self.maxLinks)
    }
}
