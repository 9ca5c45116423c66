import Protocol
import RADOS
import Storage
import Wire

extension SlowRequest {
    /// Describes a request of an image. Nil for an extent query, whose latency matters less than that of data.
    fileprivate init?(_ request: ImageRequest, total: UInt64) {
        switch request.kind {
        case .read: self.init(.read, request.offset, request.length, total: total)
        case .write, .provision: self.init(.write, request.offset, request.length, total: total)
        case .discard: self.init(.discard, request.offset, request.length, total: total)
        case .map: return nil
        }
    }
}

/// The slowest requests of an open image in the last minutes. A faster request costs only one comparison.
struct SlowRequests {
    /// The stage times of requests in progress, by slot. Only requests with a recorded time have an entry.
    private struct Stages {
        var limits: UInt64 = 0
        var gateway: UInt64 = 0
        /// The part of `limits` and `gateway` that came before the request started.
        var waitBeforeStart: UInt64 = 0
        var osds = RequestTimes()
    }
    private var stages: [Int32: Stages] = [:]
    private var slowest = SlowestRequests(limit: FormatLimits.slowRequests)

    /// False if the request can be ignored, as most can.
    @inline(__always)
    func isRelevant(_ nanoseconds: UInt64) -> Bool { nanoseconds >= slowest.thresholdNanoseconds || !stages.isEmpty }

    /// Records the waits before a request started.
    mutating func recordStart(_ slot: Int32, limits: UInt64, gateway: UInt64) {
        stages[slot] = Stages(limits: limits, gateway: gateway, waitBeforeStart: limits + gateway)
    }

    /// Records a wait after a request started.
    mutating func recordWait(_ slot: Int32, _ nanoseconds: UInt64) {
        stages[slot, default: Stages()].gateway += nanoseconds
    }

    /// Records the times that an OSD reported for a part of a request.
    mutating func recordOSDTimes(_ slot: Int32, _ times: RequestTimes) {
        let known = stages[slot]?.osds ?? RequestTimes()
        guard UInt64(times.waited) + UInt64(times.disks) > UInt64(known.waited) + UInt64(known.disks) else { return }
        stages[slot, default: Stages()].osds = times
    }

    @inline(__always)
    mutating func forget(_ slot: Int32) { if !stages.isEmpty { stages[slot] = nil } }

    /// Records a request that has ended, `time` nanoseconds after it started.
    mutating func recordCompletion(
        _ request: ImageRequest, _ slot: Int32, took time: UInt64, at now: UInt64
    ) {
        if let slow = describe(request, slot, time) { slowest.add(slow, at: now) }
    }

    /// Drops expired entries.
    mutating func forgetOld(at now: UInt64) { slowest.forgetOld(at: now) }

    /// The stages of a request.
    func describe(
        _ request: ImageRequest, _ slot: Int32, _ nanoseconds: UInt64
    ) -> SlowRequest? {
        let known = stages[slot] ?? Stages()
        guard var slow = SlowRequest(request, total: (nanoseconds + known.waitBeforeStart) / 1000) else { return nil }
        (slow.limits, slow.gateway, slow.osds) = (known.limits / 1000, known.gateway / 1000, known.osds)
        return slow
    }

    /// The slowest request.
    var first: SlowRequest? { slowest.first }

    func all(at now: UInt64) -> [SlowRequest] { slowest.all(at: now) }
}

extension Image {
    /// The slowest requests, with pending ones first.
    func slowRequests() -> [SlowRequest] {
        let now = objects.now
        let waiting = requests.indices.compactMap { index -> SlowRequest? in
            guard replies[index] != nil, now &- requests[index].start >= FormatLimits.slowPendingNanoseconds
            else {
                return nil
            }
            var request = slow.describe(requests[index], Int32(index), now &- requests[index].start)
            request?.isUnderWay = true
            return request
        }
        return waiting.sorted { $0.total > $1.total }.prefix(FormatLimits.slowRequests) + slow.all(at: now)
    }

    /// Handles a notification that asks for the slowest requests.
    public func slowRequestsWanted(notification number: UInt64) {
        guard !tracker.watch.isClosing else { return }
        acknowledge(number, SlowRequest.encode(slowRequests()))
    }
}
