/// A compression algorithm, with the number that is stored. The module `Compression` has the codecs.
public enum CompressionAlgorithm: UInt8, CaseIterable, Sendable, CustomStringConvertible {
    case lz4 = 1
    case zstd = 2

    /// The name in commands.
    public var description: String {
        switch self {
        case .lz4: "lz4"
        case .zstd: "zstd"
        }
    }
}

/// How data is compressed, and when that is worthwhile.
public struct CompressionPolicy: Hashable, Sendable {
    public var algorithm: CompressionAlgorithm
    /// Data stays plain unless it shrinks to this share of its size.
    public var requiredMillionths: UInt32

    /// The valid values of `requiredMillionths`.
    package static let millionths: ClosedRange<UInt32> = 1...1_000_000

    public init(algorithm: CompressionAlgorithm = .lz4, requiredMillionths: UInt32 = 875_000) {
        (self.algorithm, self.requiredMillionths) = (algorithm, requiredMillionths)
    }

    /// The most blocks that the compressed form may take. It must save at least one.
    public func maxBlocks(for plainBlocks: Int) -> Int {
        max(0, min(plainBlocks - 1, plainBlocks * Int(requiredMillionths) / Int(Self.millionths.upperBound)))
    }
}
