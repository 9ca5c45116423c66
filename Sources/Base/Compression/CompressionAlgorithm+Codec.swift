import CCompression
import Wire

/// The codecs, for any thread. A frame is a raw block of LZ4, or a frame of zstd without a checksum. So the caller must
/// detect damage.
extension CompressionAlgorithm {
    /// What to install if the algorithm's library is missing. Using the codec without it ends the process.
    public var missingLibrary: String? {
        switch self {
        case .lz4: nacre_lz4_load() ? nil : "liblz4 is not installed: install the package liblz4-1"
        case .zstd: nacre_zstd_load() ? nil : "libzstd is not installed: install the package libzstd1"
        }
    }

    /// The longest frame for `count` bytes.
    public func bound(_ count: Int) -> Int {
        switch loaded {
        case .lz4: nacre_lz4_bound(count)
        case .zstd: nacre_zstd_bound(count)
        }
    }

    /// Returns the length of the frame; nil if it does not fit. For LZ4, the levels above 1 are those of LZ4HC.
    public func compress(_ input: UnsafeRawBufferPointer, into output: UnsafeMutableRawBufferPointer, level: Int)
        -> Int?
    {
        let count =
            switch loaded {
            case .lz4:
                nacre_lz4_compress(output.baseAddress, output.count, input.baseAddress, input.count, Int32(level))
            case .zstd:
                nacre_zstd_compress(output.baseAddress, output.count, input.baseAddress, input.count, Int32(level))
            }
        return count < 0 ? nil : count
    }

    /// The size of a frame's content; nil if the frame does not state it.
    public func contentSize(of frame: UnsafeRawBufferPointer) -> Int? {
        let count = loaded == .zstd ? nacre_zstd_content_size(frame.baseAddress, frame.count) : -1
        return count < 0 ? nil : count
    }

    /// True if the frame is well-formed, and its content fills `output` exactly. Safe for any input.
    public func decompress(_ frame: UnsafeRawBufferPointer, into output: UnsafeMutableRawBufferPointer) -> Bool {
        decompress(frame, into: output, needed: output.count)
    }

    /// Decodes at least the first `needed` bytes. `output` must still have the size of the whole content.
    public func decompress(_ frame: UnsafeRawBufferPointer, into output: UnsafeMutableRawBufferPointer, needed: Int)
        -> Bool
    {
        switch loaded {
        case .lz4:
            nacre_lz4_decompress(output.baseAddress, output.count, frame.baseAddress, frame.count, needed) >= needed
        case .zstd:
            nacre_zstd_decompress(output.baseAddress, output.count, frame.baseAddress, frame.count) == output.count
        }
    }

    private var loaded: Self {
        if let missingLibrary { fatalError(missingLibrary) }
        return self
    }
}
