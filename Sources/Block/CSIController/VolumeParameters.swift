import CSIVolumes
import CSIWire
import GRPC
import RBD
import Storage
import Wire

/// The checked parameters of a storage class, together with those of a volume attributes class.
struct VolumeParameters: Sendable {
    let place: PoolSpec
    let dataPool: Name?
    let limits: IOLimits
    /// What nodes need to know.
    let volumeContext: [String: String]

    /// A pool without a namespace means its default namespace, unless it is the pool of `home`.
    init(_ parameters: [String: String], mutable: [String: String] = [:], home: PoolSpec) throws {
        var rest = parameters
        func take(_ key: String) -> Name? { rest.removeValue(forKey: key).map { Name($0) } }
        let pool = take("pool") ?? home.pool
        place = PoolSpec(pool: pool, namespace: take("namespace") ?? (pool == home.pool ? home.namespace : ""))
        dataPool = take("dataPool").flatMap { $0 == pool ? nil : $0 }
        let options = rest.removeValue(forKey: VolumeUse.formatOptionsKey)
        volumeContext = options.map { [VolumeUse.formatOptionsKey: $0] } ?? [:]
        try place.check()
        guard place.namespace.utf8.count <= VolumeID.namespaceBytes else {
            throw RPCError(
                .invalidArgument,
                "the namespace of a volume has at most \(VolumeID.namespaceBytes) bytes: choose another")
        }
        let fixed = try IOLimits(rest, alternatives: "pool, namespace, dataPool, mkfsOptions, or ")
        limits = try IOLimits(fixed.values.merging(mutable) { $1 })
    }

    /// The images of `place`. Throws INVALID_ARGUMENT if a pool or the namespace does not exist.
    func store(of cluster: any VolumeCluster) async throws -> ImageStore {
        let pools = try await cluster.poolNames().values
        for pool in [place.pool, dataPool ?? place.pool] where !pools.contains(pool) {
            throw RPCError(
                .invalidArgument, "pool '\(ImageSpec.displayName(pool))' does not exist: see 'nacre pool ls'")
        }
        if !place.namespace.isEmpty {
            let whole = try await cluster.store(ofPool: place.pool, namespace: "")
            guard try await Namespaces(pool: whole.pool).list().contains(place.namespace) else {
                throw RPCError(
                    .invalidArgument, "namespace '\(place)' does not exist: make it with 'rbd namespace create'")
            }
        }
        return try await cluster.store(ofPool: place.pool, namespace: place.namespace)
    }
}

/// Limits on the I/O of a volume, under the names of `rbd config`.
struct IOLimits: Sendable {
    private static let names = ImageSetting.all.map(\.name).filter { $0.hasPrefix("rbd_qos_") }

    let values: [String: String]

    /// Throws for unknown parameters. `alternatives` is for the message.
    init(_ parameters: [String: String], alternatives: String = "") throws {
        var values: [String: String] = [:]
        for (name, value) in parameters.sorted(by: <) where !VolumeUse.isInformational(name) {
            guard Self.names.contains(name) else {
                throw RPCError(
                    .invalidArgument,
                    "parameter '\(ImageSpec.displayName(name))' is unknown here: give \(alternatives)a limit such as rbd_qos_iops_limit"
                )
            }
            try ImageSetting.check(name, value)
            values[name] = ImageSetting.number(value).map { "\($0)" }
        }
        self.values = values
    }

    /// The header's keys for all limits.
    static var allKeys: [Bytes] { names.map(key) }
    var headerEntries: [KeyValue] { values.sorted(by: <).map { KeyValue(Self.key($0), Bytes($1)) } }

    private static func key(_ name: String) -> Bytes { ImageNaming.metadataKey(ImageSetting.prefix + name) }
}

extension CapacityRange {
    private var limit: UInt64 { min(limitBytes > 0 ? UInt64(limitBytes) : .max, ImageLimits.size.upperBound.rawValue) }

    func contains(_ size: ByteCount) -> Bool { size.rawValue >= requiredBytes && size.rawValue <= limit }

    /// A size in this range. `standard` applies if no size is required. Throws OUT_OF_RANGE if there is none.
    func size(atLeast minimum: UInt64, standard: UInt64 = 0) throws(RPCError) -> ByteCount {
        let needed = max(UInt64(requiredBytes), minimum, 1)
        for unit in VolumeLimits.sizeUnits {
            let wanted = requiredBytes > 0 ? needed : max(needed, min(standard, limit) / unit * unit)
            let size = (wanted + unit - 1) / unit * unit
            if size <= limit { return ByteCount(size) }
        }
        throw RPCError(
            .outOfRange,
            "the volume needs \(needed) bytes, in blocks of 4 KiB, but the limit is \(limit): ask for another size")
    }
}
