import Protocol
import Synchronization
import Wire

/// Counts a gateway's requests. A duration ends when the response begins.
final class RequestStatistics: Sendable {
    private struct Key: Hashable {
        var operation: String
        var status: Int
    }

    private struct Sums {
        var times = OperationTimes()
        var received: UInt64 = 0
        var sent: UInt64 = 0
    }

    private static let reads = ["GetObject", "SwiftGetObject"]
    private static let writes = ["PutObject", "UploadPart", "PostObject", "SwiftPutObject"]
    private let sums = Mutex<[Key: Sums]>([:])

    func add(_ record: RequestRecord, _ response: S3Response, _ time: Duration) {
        func add(to sums: inout Sums) {
            sums.times.add(time.microseconds)
            sums.received &+= record.body?.received ?? 0
            sums.sent &+= response.length
        }
        sums.withLock { add(to: &$0[Key(operation: record.operation, status: response.status), default: Sums()]) }
    }

    func write(to text: inout MetricsText) {
        let all = sums.withLock { $0 }.sorted { ($0.key.operation, $0.key.status) < ($1.key.operation, $1.key.status) }
        func total(_ name: String, _ help: String, _ value: UInt64) {
            text.begin("ceph_rgw_" + name, .counter, help)
            text.add([], value)
        }
        total("req", "Requests", all.reduce(0) { $0 &+ $1.value.times.count })
        total(
            "failed_req", "Requests that failed",
            all.filter { $0.key.status >= 400 }.reduce(0) { $0 &+ $1.value.times.count })
        for (name, operations) in [("get", Self.reads), ("put", Self.writes)] {
            let sums = all.filter { operations.contains($0.key.operation) && $0.key.status < 400 }.map(\.value)
            let count = sums.reduce(0) { $0 &+ $1.times.count }
            total(name, "Successful \(name)s of objects", count)
            total("\(name)_b", "Their bytes", sums.reduce(0) { $0 &+ (name == "get" ? $1.sent : $1.received) })
            total("\(name)_initial_lat_count", "Those that were measured", count)
            text.begin("ceph_rgw_\(name)_initial_lat_sum", .counter, "Seconds until their responses began")
            text.add([], Double(sums.reduce(0) { $0 &+ $1.times.sum }) / 1e6)
        }
        text.begin("nacre_s3_request_seconds", .histogram, "Time until the response began")
        for (key, sums) in all { text.add([("operation", key.operation), ("status", "\(key.status)")], sums.times) }
    }
}

extension S3Service {
    /// The gateway's metrics for Prometheus.
    package func metrics(connections: Int) -> Bytes {
        var text = MetricsText()
        func gauge(_ name: String, _ help: String, _ value: UInt64) {
            text.begin("nacre_s3_" + name, .gauge, help)
            text.add([], value)
        }
        statistics.write(to: &text)
        gauge("connections", "Open connections", UInt64(connections))
        gauge("memory_bytes", "Memory of connections and requests", UInt64(clamping: memory.used))
        let (sweep, now) = (store.sweepSchedule.last, store.clock.now().milliseconds)
        if let began = sweep.began {
            gauge("sweep_age_seconds", "Time since any gateway began a sweep", (now - min(now, began)) / 1000)
        }
        let columns: [(name: String, help: String, value: (BucketUsage) -> UInt64)] = [
            ("objects", "Current objects", \.objects), ("bytes", "Bytes of current objects", \.bytes),
            ("versions", "Older versions and delete markers", \.versions),
            ("version_bytes", "Bytes of older versions", \.versionBytes),
            ("upload_bytes", "Bytes in open uploads", \.uploadBytes),
            ("garbage_bytes", "Bytes that wait for removal", \.replacedBytes),
        ]
        for column in columns where !sweep.usage.isEmpty {
            text.begin("nacre_s3_bucket_" + column.name, .gauge, column.help + ", at the last sweep")
            for usage in sweep.usage { text.add([("bucket", usage.bucket.text)], column.value(usage)) }
        }
        return text.text
    }
}
