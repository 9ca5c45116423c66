import Protocol
import Wire

/// A slow request to an image, with its latency breakdown in microseconds.
public struct SlowRequest: Hashable, Sendable, WireRecord {
    public enum Kind: UInt8, Sendable { case read, write, discard }

    public var kind: Kind
    public var offset: UInt64
    public var length: UInt64
    /// True while the request is in flight.
    public var isUnderWay = false
    /// How long ago the request ended.
    public var age: UInt64 = 0
    /// The total time since the client sent the request.
    public var total: UInt64
    /// Time spent waiting for the image's rate limits.
    public var limits: UInt64 = 0
    /// Time spent waiting in the gateway: for older requests, for a snapshot or move to finish, or for a takeover.
    public var gateway: UInt64 = 0
    /// The OSD times of the slowest part; unknown if the OSDs were fast.
    public var osds = RequestTimes()

    /// The time that nobody has measured: in the network, in a stalled OSD, or before the request was sent again.
    public var network: UInt64 {
        total - min(total, limits + gateway + UInt64(osds.waited) + UInt64(osds.disks))
    }

    /// The stages of the request in order, with their microseconds. `primary` is not used.
    public func parts(by primary: OSDID? = nil) -> [(what: String, time: UInt64)] {
        let disks = kind == .read ? "disk of \(osds.last)" : "disks, \(osds.last) last"
        let networkStage = isUnderWay ? [] : [("not measured", network)]
        return [("limits", limits), ("gateway", gateway)] + networkStage
            + [("waiting for \(osds.cause.text)", UInt64(osds.waited)), (disks, UInt64(osds.disks))]
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        kind = try fields.next(\.kind) { "kind \($0) of a request" }
        offset = try fields.next(\.offset)
        length = try fields.next(\.length)
        isUnderWay = try fields.next(\.isUnderWay)
        age = try fields.next(\.age)
        total = try fields.next(\.total)
        limits = try fields.next(\.limits)
        gateway = try fields.next(\.gateway)
        osds.waited = try fields.next(\.osds.waited)
        osds.disks = try fields.next(\.osds.disks)
        osds.cause = RequestTimes.Cause(rawValue: try fields.next(\.osds.cause.rawValue)) ?? .nothing
        osds.last = try fields.next(\.osds.last)
    }

    package init(_ kind: Kind, _ offset: UInt64, _ length: UInt64, total: UInt64) {
        (self.kind, self.offset, self.length, self.total) = (kind, offset, length, total)
    }

    /// Decodes the list that a client with the image open reports.
    package static func decode(_ bytes: Bytes) throws(WireError) -> [SlowRequest] {
        var reader = ByteReader(bytes)
        return try reader.versioned("slow requests", supported: 1) { r, _ throws(WireError) in
            try r.readArray(atMost: FormatLimits.slowRequests * 2) { r throws(WireError) in try SlowRequest(from: &r) }
        }
    }

    package static func encode(_ requests: [SlowRequest]) -> Bytes {
        .encoding { $0.versioned(1, requests.encode) }
    }
}

extension RequestTimes.Cause {
    fileprivate var text: String {
        switch self {
        case .nothing: "its turn"
        case .map: "a newer map or the end of a pause"
        case .group: "its placement group to serve"
        case .writes: "other writes of its placement group"
        case .object: "other requests to the same object"
        case .recovery: "the recovery of its object"
        case .scrub: "a scrub of its object"
        case .lease: "the other OSDs' promise that reads are safe"
        }
    }
}

/// The slowest requests of the last minutes. A faster request costs only one comparison.
package struct SlowestRequests: Sendable {
    /// Slowest first, with their end times in nanoseconds.
    private var kept: [(end: UInt64, request: SlowRequest)] = []
    /// The duration of the fastest kept request in nanoseconds, once the list is full.
    package private(set) var thresholdNanoseconds: UInt64 = 0
    /// The capacity of the list.
    private let limit: Int

    package init(limit: Int) { self.limit = limit }

    /// Records a request that has just ended.
    package mutating func add(_ request: SlowRequest, at now: UInt64) {
        guard request.total * 1000 >= thresholdNanoseconds else { return }
        let position = kept.firstIndex { $0.request.total < request.total } ?? kept.count
        kept.insert((now, request), at: position)
        if kept.count > limit { kept.removeLast() }
        updateThreshold()
    }

    /// Drops expired entries.
    package mutating func forgetOld(at now: UInt64) {
        guard kept.contains(where: { now - $0.end > FormatLimits.slowRequestRetentionNanoseconds }) else { return }
        kept.removeAll { now - $0.end > FormatLimits.slowRequestRetentionNanoseconds }
        updateThreshold()
    }

    private mutating func updateThreshold() {
        thresholdNanoseconds = kept.count < limit ? 0 : (kept.last?.request.total ?? 0) * 1000
    }

    /// The slowest request.
    package var first: SlowRequest? { kept.first?.request }

    package func all(at now: UInt64) -> [SlowRequest] {
        kept.map { end, request in
            var request = request
            request.age = (now - min(now, end)) / 1000
            return request
        }
    }
}
