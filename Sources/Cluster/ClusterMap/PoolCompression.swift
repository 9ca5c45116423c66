import Wire

/// The compression settings of a pool. The policy is kept while compression is off.
package struct PoolCompression: Hashable, Sendable, WireValue {
    /// Ceph's modes. OSDs take no hints from clients, so `aggressive` and `force` act alike, and `passive` is missing.
    package enum Mode: UInt8, CaseIterable, Sendable {
        case none = 0
        case aggressive = 2
        case force = 3
    }

    package var mode: Mode
    package var policy: CompressionPolicy

    package init(mode: Mode = .none, policy: CompressionPolicy = CompressionPolicy()) {
        (self.mode, self.policy) = (mode, policy)
    }

    package var isOn: Bool { mode != .none }
    package var isDefault: Bool { self == PoolCompression() }

    package init(from reader: inout ByteReader) throws(WireError) {
        let (mode, algorithm, ratio) = (try reader.readU8(), try reader.readU8(), try reader.readU32())
        guard let mode = Mode(rawValue: mode), let algorithm = CompressionAlgorithm(rawValue: algorithm),
            CompressionPolicy.millionths.contains(ratio)
        else { throw WireError("compression mode \(mode), algorithm \(algorithm) or ratio \(ratio) is unknown") }
        self.init(mode: mode, policy: CompressionPolicy(algorithm: algorithm, requiredMillionths: ratio))
    }

    package func encode(into writer: inout ByteWriter) {
        writer.writeU8(mode.rawValue)
        writer.writeU8(policy.algorithm.rawValue)
        writer.writeU32(policy.requiredMillionths)
    }
}

extension OSDMap {
    /// The policies of the pools whose compression is on.
    public var compressionPolicies: [PoolID: CompressionPolicy] {
        pools.compactMapValues { $0.compression.isOn ? $0.compression.policy : nil }
    }
}
