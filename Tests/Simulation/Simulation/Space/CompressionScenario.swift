import ObjectStore

/// The work of compression that simulations must reach.
public enum CompressionEvent: CaseIterable, Sendable {
    case rewritten, rejected, abandoned, compressedByRecovery, emptied, writeDelayed

    /// True if only OSDs that run full are sure to reach it.
    public var needsFullOSDs: Bool { self == .emptied || self == .writeDelayed }

    func count(in counters: StoreCounters) -> Int {
        switch self {
        case .rewritten: Int(counters.rewrittenUnits)
        case .rejected: Int(counters.rejectedUnits)
        case .abandoned: Int(counters.abandonedRewrites)
        case .compressedByRecovery: Int(counters.precompressedUnits)
        case .emptied: Int(counters.emptiedUnits)
        case .writeDelayed: Int(counters.delayedWrites)
        }
    }
}

/// An administrator who switches compression on, and changes its settings.
struct CompressionScenario {
    private static let settings = [
        ("mode", "none"), ("mode", "force"), ("mode", "force"), ("mode", "aggressive"), ("algorithm", "lz4"),
        ("algorithm", "zstd"), ("required_ratio", "0.4"), ("required_ratio", "0.875"), ("required_ratio", "1"),
    ]

    private let cluster: SimulatedCluster

    /// Nil for a cluster without compression.
    init?(_ cluster: SimulatedCluster) {
        guard cluster.options.compresses else { return nil }
        self.cluster = cluster
    }

    func begin() {
        cluster.administrator.command("config set", ["who": "osd", "name": "osd_compression_delay", "value": "1"])
        set("algorithm", to: cluster.seed % 3 == 0 ? "zstd" : "lz4")
        set("mode", to: "force")
    }

    func perhapsChangeSetting() {
        guard Int.random(in: 0..<5, using: &cluster.random) == 0,
            let (name, value) = Self.settings.randomElement(using: &cluster.random)
        else { return }
        cluster.count("compression changed", "\(name) \(value)")
        set(name, to: value)
    }

    private func set(_ name: String, to value: String) {
        cluster.administrator.command("osd pool set", ["pool": "rbd", "var": "compression_\(name)", "val": value])
    }
}
