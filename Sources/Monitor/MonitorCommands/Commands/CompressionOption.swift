import ClusterMap
import Glibc
import Wire

/// A variable of a pool's compression. As in Ceph, the value `unset` restores its default.
enum CompressionOption: String, CaseIterable {
    case mode = "compression_mode"
    case algorithm = "compression_algorithm"
    case ratio = "compression_required_ratio"

    private static let scale = Double(CompressionPolicy.millionths.upperBound)
    /// A unit of 16 blocks compresses to no less than one block.
    private static let lowestRatio = 1.0 / 16

    func text(in settings: PoolCompression) -> String {
        switch self {
        case .mode: "\(settings.mode)"
        case .algorithm: "\(settings.policy.algorithm)"
        case .ratio: "\(Self.requiredRatio(in: settings))"
        }
    }

    func json(in settings: PoolCompression) -> any JSONPart {
        if self == .ratio { Self.requiredRatio(in: settings) } else { text(in: settings) }
    }

    static func requiredRatio(in settings: PoolCompression) -> Double {
        Double(settings.policy.requiredMillionths) / scale
    }

    /// Returns a remark for the end of the command's message.
    func set(to given: String, of pool: Pool, _ draft: inout MapDraft) throws(CommandFailure) -> String {
        let value = given == "unset" ? text(in: PoolCompression()) : given
        var new = pool
        switch self {
        case .mode: new.compression.mode = try parseMode(value)
        case .algorithm: new.compression.policy.algorithm = try parseAlgorithm(value)
        case .ratio: new.compression.policy.requiredMillionths = try parseRatio(value)
        }
        if new != pool {
            try draft.require(.compression)
            draft.set(new)
        }
        switch (self, new.compression.mode) {
        case (.mode, .aggressive): return ", which acts like force: OSDs take no hints from clients"
        case (.mode, .none): return pool.compression.isOn ? "; compressed data stays so until it changes or moves" : ""
        case (_, .none): return "; compression_mode is still none"
        default: return ""
        }
    }

    private func parseMode(_ value: String) throws(CommandFailure) -> PoolCompression.Mode {
        if let mode = PoolCompression.Mode.allCases.first(where: { "\($0)" == value }) { return mode }
        guard value == "passive" else { throw refusal(of: value, expected: "none, aggressive or force") }
        throw CommandFailure(
            EOPNOTSUPP, "\(rawValue) passive needs hints from clients, which OSDs do not take: give force or none")
    }

    private func parseAlgorithm(_ value: String) throws(CommandFailure) -> CompressionAlgorithm {
        let all = CompressionAlgorithm.allCases
        if let algorithm = all.first(where: { $0.description == value }) { return algorithm }
        throw refusal(of: value, expected: all.map(\.description).joined(separator: " or "))
    }

    /// As in Ceph, 0 stands for the default.
    private func parseRatio(_ value: String) throws(CommandFailure) -> UInt32 {
        guard let ratio = Double(value), ratio == 0 || (Self.lowestRatio...1).contains(ratio) else {
            throw refusal(of: value, expected: "a number from \(Self.lowestRatio) to 1")
        }
        return ratio == 0 ? CompressionPolicy().requiredMillionths : UInt32((ratio * Self.scale).rounded())
    }

    private func refusal(of value: String, expected: String) -> CommandFailure {
        CommandFailure(EINVAL, "\(rawValue) is '\(Text.short(value))': give \(expected)")
    }
}
