import Protocol
import RADOS
import Storage
import Wire

extension SlowRequest {
    /// One of an image; nil for a question, which nobody waits for as for data.
    fileprivate init?<Objects, Reply>(_ request: Image<Objects, Reply>.Request, total: UInt64) {
        switch request.kind {
        case .read: self.init(.read, request.offset, request.length, total: total)
        case .write, .provision: self.init(.write, request.offset, request.length, total: total)
        case .discard: self.init(.discard, request.offset, request.length, total: total)
        case .map: return nil
        }
    }
}

/// The slowest requests of an open image in the last minutes. Others cost it a comparison each.
struct SlowRequests {
    /// What is known of requests under way, by their slots, where there is something to say.
    private struct Stages {
        var limits: UInt64 = 0
        var gateway: UInt64 = 0
        /// What of this was before the request was begun.
        var before: UInt64 = 0
        var osds = RequestTimes()
    }
    private var stages: [Int32: Stages] = [:]
    private var slowest = SlowestRequests(limit: FormatLimits.slowRequests)

    /// False for what can be passed over: most requests.
    @inline(__always)
    func concerns(_ nanoseconds: UInt64) -> Bool { nanoseconds >= slowest.least || !stages.isEmpty }

    /// A request is begun that has waited before.
    mutating func began(_ slot: Int32, limits: UInt64, gateway: UInt64) {
        stages[slot] = Stages(limits: limits, gateway: gateway, before: limits + gateway)
    }

    /// One has waited since it was begun.
    mutating func waited(_ slot: Int32, _ nanoseconds: UInt64) {
        stages[slot, default: Stages()].gateway += nanoseconds
    }

    /// A part of a request has come back, with what the OSD says of it.
    mutating func answered(_ slot: Int32, _ times: RequestTimes) {
        let known = stages[slot]?.osds ?? RequestTimes()
        guard UInt64(times.waited) + UInt64(times.disks) > UInt64(known.waited) + UInt64(known.disks) else { return }
        stages[slot, default: Stages()].osds = times
    }

    @inline(__always)
    mutating func forget(_ slot: Int32) { if !stages.isEmpty { stages[slot] = nil } }

    /// A request has ended; it took so many nanoseconds since it was begun.
    mutating func ended<Objects, Reply>(
        _ request: Image<Objects, Reply>.Request, _ slot: Int32, took time: UInt64, at now: UInt64
    ) {
        if let slow = describe(request, slot, time) { slowest.add(slow, at: now) }
    }

    /// Older ones make room for what comes.
    mutating func forgetOld(at now: UInt64) { slowest.forgetOld(at: now) }

    /// The stages of a request.
    func describe<Objects, Reply>(
        _ request: Image<Objects, Reply>.Request, _ slot: Int32, _ nanoseconds: UInt64
    ) -> SlowRequest? {
        let known = stages[slot] ?? Stages()
        guard var slow = SlowRequest(request, total: (nanoseconds + known.before) / 1000) else { return nil }
        (slow.limits, slow.gateway, slow.osds) = (known.limits / 1000, known.gateway / 1000, known.osds)
        return slow
    }

    /// The slowest of all.
    var first: SlowRequest? { slowest.first }

    func all(at now: UInt64) -> [SlowRequest] { slowest.all(at: now) }
}

extension Image {
    /// The slowest requests, those that have not ended first.
    func slowRequests() -> [SlowRequest] {
        let now = objects.now
        let waiting = requests.indices.compactMap { index -> SlowRequest? in
            guard requests[index].reply != nil, now &- requests[index].start >= FormatLimits.longNanoseconds else {
                return nil
            }
            var request = slow.describe(requests[index], Int32(index), now &- requests[index].start)
            request?.isUnderWay = true
            return request
        }
        return waiting.sorted { $0.total > $1.total }.prefix(FormatLimits.slowRequests) + slow.all(at: now)
    }

    /// Someone asks for them, in a notification of this number.
    public func slowRequestsWanted(notification number: UInt64) {
        guard !follower.watch.isClosing else { return }
        submit(
            .acknowledge,
            [.acknowledge(notification: number, cookie: cookie, payload: SlowRequest.encode(slowRequests()))])
    }
}

extension Images {
    /// The slowest requests of an image by each who has it open; nil of those who are of a release that does not say.
    public func slowRequests(of name: Name) async throws(RBDError) -> [(user: Watcher, requests: [SlowRequest]?)] {
        let info = try await info(name)
        let watchers = try await watchers(of: info)
        let question = ObjectOperation.notify(
            payload: ImageNaming.slowRequestsWanted, timeoutMilliseconds: UInt32(ImageLimits.statisticsMilliseconds))
        do {
            let outputs = try await pool.perform([question], on: info.headerObject)
            let answers = try NotifyResult(decoding: outputs.last ?? .empty).answers
            return watchers.map { watcher in
                let answer = answers.first { $0.client == watcher.client && $0.cookie == watcher.cookie }
                return (watcher, answer.flatMap { try? SlowRequest.decode($0.payload) })
            }
        } catch let error as RADOSError {
            throw RBDError(error, shown(name))
        } catch {
            throw RBDError(
                errno: Errno.inputOutput, "image '\(shown(name))': the answers of its users cannot be read: \(error)")
        }
    }
}
