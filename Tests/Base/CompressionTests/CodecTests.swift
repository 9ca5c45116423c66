import Compression
import Testing
import Wire

@Suite struct CodecTests {
    private let text = Array((0..<500).map { "line \($0 * $0) of a log\n" }.joined().utf8)

    private func compress(_ algorithm: CompressionAlgorithm, level: Int = 6, room: Int? = nil) -> [UInt8]? {
        var frame = [UInt8](repeating: 0, count: room ?? algorithm.bound(text.count))
        let count = text.withUnsafeBytes { text in
            frame.withUnsafeMutableBytes { algorithm.compress(text, into: $0, level: level) }
        }
        return count.map { Array(frame[..<$0]) }
    }

    private func decompress(_ frame: [UInt8], _ algorithm: CompressionAlgorithm, size: Int, needed: Int? = nil)
        -> [UInt8]?
    {
        let fence = [UInt8](repeating: 0xee, count: 64)
        var output = [UInt8](repeating: 0, count: size) + fence
        let isValid = frame.withUnsafeBytes { frame in
            output.withUnsafeMutableBytes {
                algorithm.decompress(frame, into: .init(rebasing: $0[..<size]), needed: needed ?? size)
            }
        }
        #expect(Array(output[size...]) == fence)
        return isValid ? Array(output.prefix(needed ?? size)) : nil
    }

    @Test(arguments: CompressionAlgorithm.allCases, [1, 6])
    func frameHasItsContent(algorithm: CompressionAlgorithm, level: Int) throws {
        let frame = try #require(compress(algorithm, level: level))
        #expect(frame.count < text.count / 2)
        for needed in [1, 4096, text.count - 1, text.count] {
            #expect(decompress(frame, algorithm, size: text.count, needed: needed) == Array(text[..<needed]))
        }
    }

    /// A simulation can be repeated only if a frame does not depend on earlier calls.
    @Test(arguments: CompressionAlgorithm.allCases) func failureLeavesNoTrace(algorithm: CompressionAlgorithm) throws {
        let frame = try #require(compress(algorithm))
        for room in [0, 1, frame.count - 1] { #expect(compress(algorithm, room: room) == nil) }
        #expect(compress(algorithm) == frame)
    }

    @Test(arguments: CompressionAlgorithm.allCases) func wrongLengthIsRefused(algorithm: CompressionAlgorithm) throws {
        let frame = try #require(compress(algorithm))
        for size in [text.count - 1, text.count + 1] { #expect(decompress(frame, algorithm, size: size) == nil) }
        for other in [[], Array(frame.dropLast()), frame + [0]] {
            #expect(decompress(other, algorithm, size: text.count) == nil)
        }
    }

    @Test(arguments: CompressionAlgorithm.allCases) func corruptFrameDoesNotOverrunTheOutputBuffer(
        algorithm: CompressionAlgorithm
    )
        throws
    {
        let frame = try #require(compress(algorithm))
        for index in stride(from: 0, to: frame.count, by: 7) {
            var damaged = frame
            damaged[index] ^= 0xff
            _ = decompress(damaged, algorithm, size: text.count)
        }
        #expect(decompress(frame, algorithm, size: text.count) == text)
    }

    @Test func policyRequiresASaving() {
        #expect([0, 1, 2, 8, 16].map(CompressionPolicy().maxBlocks) == [0, 0, 1, 7, 14])
        #expect(CompressionPolicy(requiredMillionths: 1_000_000).maxBlocks(for: 16) == 15)
    }
}
