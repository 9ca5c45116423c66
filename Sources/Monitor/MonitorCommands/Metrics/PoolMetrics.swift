import ClusterMap
import Protocol
import Wire

extension ClusterMetric {
    /// A metric with a value for each pool.
    private static func perPool(
        _ name: String, _ kind: MetricsText.Kind, _ help: String,
        _ value: @escaping @Sendable (SpaceReport.Pool.Stats) -> UInt64?
    ) -> ClusterMetric {
        ClusterMetric(name, kind, help) { metrics, text in
            for pool in metrics.space.pools { text.add([("pool_id", "\(pool.id)")], value(pool.stats) ?? 0) }
        }
    }

    static let ofPools: [ClusterMetric] = [
        ClusterMetric("ceph_pool_metadata", .untyped, "Pool metadata") { metrics, text in
            for (pool, _) in metrics.pgs {
                let code = pool.erasure.map { "ec:\($0.dataShards)+\($0.parityShards)" }
                text.add(
                    [
                        ("pool_id", "\(pool.id)"), ("name", pool.name.text), ("type", "\(pool.kind)"),
                        ("description", code ?? "replica:\(pool.size)"),
                        ("compression_mode", "\(pool.compression.mode)"),
                        ("application", pool.application == "rbd" ? "Block" : pool.application),
                    ], UInt64(1))
            }
        },
        perPool("ceph_pool_stored", .gauge, "Bytes of its objects, each counted once") { $0.stored },
        perPool("ceph_pool_stored_raw", .gauge, "Bytes of all copies and shards") { $0.storedRaw },
        perPool("ceph_pool_bytes_used", .gauge, "The same, after compression") { $0.bytesUsed },
        perPool("nacre_pool_stored_replicated", .gauge, "Bytes of its objects that are not encoded") {
            $0.storedReplicated ?? $0.stored
        },
        perPool("ceph_pool_compress_bytes_used", .gauge, "Bytes that its compressed data takes") {
            $0.compressBytesUsed
        },
        perPool("ceph_pool_compress_under_bytes", .gauge, "The plain size of that data") { $0.compressUnderBytes },
        perPool("nacre_pool_compress_pending_bytes", .gauge, "Bytes that are still to be compressed") {
            $0.compressPendingBytes
        },
        perPool("ceph_pool_max_avail", .gauge, "Bytes that it can take before an OSD is full") { $0.maxAvail },
        perPool("ceph_pool_avail_raw", .gauge, "What their copies need") { $0.availRaw },
        perPool("ceph_pool_objects", .gauge, "Its objects") { $0.objects },
        perPool("ceph_pool_quota_bytes", .gauge, "Bytes that it may hold; 0 for any number") { $0.quotaBytes },
        perPool("ceph_pool_quota_objects", .gauge, "Objects that it may hold; 0 for any number") { $0.quotaObjects },
        ClusterMetric("ceph_pool_percent_used", .gauge, "The used share of its space, from 0 to 1") {
            metrics, text in
            for pool in metrics.space.pools { text.add([("pool_id", "\(pool.id)")], pool.stats.percentUsed) }
        },
        perPool("ceph_pool_rd", .counter, "Reads of clients") { $0.rd },
        perPool("ceph_pool_rd_bytes", .counter, "Their bytes") { $0.rdBytes },
        perPool("ceph_pool_wr", .counter, "Writes of clients") { $0.wr },
        perPool("ceph_pool_wr_bytes", .counter, "Their bytes") { $0.wrBytes },
    ]

    /// One metric for each state, because a PG may be in several.
    static let ofGroups: [ClusterMetric] =
        [
            ClusterMetric("ceph_pg_total", .gauge, "Placement groups") { metrics, text in
                for (pool, states) in metrics.pgs { text.add([("pool_id", "\(pool.id)")], UInt64(states.count)) }
            }
        ]
        + PGStatistics.State.named.map { state, word in
            ClusterMetric("ceph_pg_\(word)", .gauge, "Placement groups whose state contains \(word)") {
                metrics, text in
                for (pool, states) in metrics.pgs {
                    text.add([("pool_id", "\(pool.id)")], UInt64(states.count { $0.reported?.contains(state) == true }))
                }
            }
        }
        + [
            ClusterMetric("ceph_pg_unknown", .gauge, "Placement groups that have not reported") { metrics, text in
                for (pool, states) in metrics.pgs {
                    text.add([("pool_id", "\(pool.id)")], UInt64(states.count { $0.reported == nil }))
                }
            }
        ]
}
