import CephWire
import ImageFormat
import Protocol
import Wire

/// A Ceph client's request for the data of an image.
struct CephDataRequest {
    let image: ImageUse.Image
    /// The request's kind and range. Its duration is not known yet.
    let request: SlowRequest

    /// Nil for a request that neither reads nor writes image data.
    init?(_ request: CephObjectRequest, _ steps: [ObjectOperation]) {
        guard let dataObject = ImageNaming.image(ofData: request.name),
            let space = String(validating: request.namespace.array, as: UTF8.self),
            space.utf8.count <= FormatLimits.namespaceBytes, let asked = steps.lazy.compactMap(\.dataRequest).first
        else { return nil }
        image = ImageUse.Image(pool: dataObject.pool ?? request.group.pool, namespace: Name(space), id: dataObject.id)
        self.request = SlowRequest(
            asked.kind, ImageUse.offset(of: asked.offset, in: dataObject.number), asked.length, total: 0)
    }
}

extension ObjectOperation {
    fileprivate var dataRequest: (kind: SlowRequest.Kind, offset: UInt64, length: UInt64)? {
        switch self {
        case .read(let offset, let length), .sparseRead(let offset, let length): (.read, offset, UInt64(length))
        case .write(let offset, let data): (.write, offset, UInt64(data.count))
        case .writeFull(let data): (.write, 0, UInt64(data.count))
        case .writeSame(let offset, let length, _): (.write, offset, length)
        case .zero(let offset, let length): (.discard, offset, length)
        case .truncate(let size): (.discard, size, 0)
        case .remove: (.discard, 0, 0)
        default: nil
        }
    }
}

/// Statistics of image I/O by Ceph clients at this OSD. These clients report no statistics themselves, so each OSD
/// counts the requests that it receives. All times are in microseconds.
struct CephImageUse {
    private struct Key: Hashable {
        var client: UInt64
        var image: ImageUse.Image
    }

    private struct ImageCounters {
        var statistics = ImageStatistics()
        var slowest = SlowestRequests(limit: CephImageUse.slowRequestsPerImage)
        var lastCompletedAt: UInt64

        mutating func record(_ request: SlowRequest, latency: UInt64, _ times: RequestTimes, now: UInt64) {
            lastCompletedAt = now
            switch request.kind {
            case .read: statistics.reads.count(request.length, latency * 1000)
            case .write: statistics.writes.count(request.length, latency * 1000)
            case .discard: statistics.writes.count(0, latency * 1000)
            }
            // Fast requests have no breakdown by stage.
            guard times.isKnown, latency * 1000 >= slowest.thresholdNanoseconds else { return }
            var request = request
            (request.total, request.osds) = (latency, times)
            slowest.add(request, at: now * 1000)
        }
    }

    private var images: [Key: ImageCounters] = [:]

    /// The number of slow requests that each OSD reports for each image.
    private static let slowRequestsPerImage = 2

    /// Counts a request that has completed `latency` after its arrival.
    mutating func recordCompletion(
        _ data: CephDataRequest, by client: UInt64, errno: Int32, after latency: UInt64, _ times: RequestTimes,
        now: UInt64
    ) {
        // An object that does not exist reads as zeros.
        guard errno == 0 || errno == Errno.noEntry && data.request.kind == .read else { return }
        let key = Key(client: client, image: data.image)
        if images[key] == nil { evictIfFull() }
        images[key, default: ImageCounters(lastCompletedAt: now)].record(
            data.request, latency: latency, times, now: now)
    }

    /// Evicts the least recently used image if the table is full.
    private mutating func evictIfFull() {
        guard images.count == FormatLimits.imageUses,
            let idle = images.min(by: { $0.value.lastCompletedAt < $1.value.lastCompletedAt })
        else { return }
        images[idle.key] = nil
    }

    /// Drops the statistics of a disconnected client.
    mutating func forget(_ client: UInt64) {
        if !images.isEmpty { images = images.filter { $0.key.client != client } }
    }

    /// All images in use, including unfinished requests with their duration so far.
    mutating func collectImageUse(_ waiting: [(data: CephDataRequest, client: UInt64, time: UInt64)], now: UInt64)
        -> [ImageUse]
    {
        var slow: [Key: [SlowRequest]] = [:]
        for (data, client, time) in waiting where time * 1000 >= FormatLimits.slowPendingNanoseconds {
            var request = data.request
            (request.total, request.isUnderWay) = (time, true)
            slow[Key(client: client, image: data.image), default: []].append(request)
        }
        for key in slow.keys where images[key] == nil {
            evictIfFull()
            images[key] = ImageCounters(lastCompletedAt: now)
        }
        for key in images.keys { images[key]?.slowest.forgetOld(at: now * 1000) }
        return images.map { key, counters in
            var use = ImageUse(of: key.image, by: key.client)
            use.statistics = counters.statistics
            let longest = (slow[key] ?? []).sorted { $0.total > $1.total }.prefix(Self.slowRequestsPerImage)
            use.slowest = longest + counters.slowest.all(at: now * 1000)
            return use
        }
    }
}
