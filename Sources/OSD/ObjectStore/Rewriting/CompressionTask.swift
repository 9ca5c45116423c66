import Glibc
import Synchronization
import Wire

/// An algorithm, and the most blocks that its result may take.
struct CompressionGoal {
    var algorithm: CompressionAlgorithm
    var maxBlocks: Int
}

/// Blocks of one unit that another thread compresses.
final class CompressionTask: Sendable {
    /// The blocks of the mask, without gaps.
    let plain: Bytes
    let blocks: UInt16
    let goal: CompressionGoal?
    private let output = Mutex<CompressedBlocks?>(nil)

    init(_ plain: Bytes, blocks: UInt16, goal: CompressionGoal?) {
        (self.plain, self.blocks, self.goal) = (plain, blocks, goal)
    }

    /// Nil before `run`, and if the goal was missed.
    var result: CompressedBlocks? { output.withLock { $0 } }

    /// A task without a goal for some of the blocks.
    func keeping(_ kept: UInt16) -> CompressionTask {
        let size = StoreLimits.blockSize
        let bytes = Bytes.encoding(capacity: kept.nonzeroBitCount * size) { writer in
            for block in BlockMask.indices(kept) {
                let start = BlockMask.rank(of: block, in: blocks) * size
                writer.writeRaw(plain[start..<start + size])
            }
        }
        return CompressionTask(bytes, blocks: kept, goal: nil)
    }

    /// Linux lets a thread use up its time slice before one that has just woken. So on busy processors, each message of a
    /// client's write would wait for milliseconds, unless the task yields.
    func run(yields: Bool = false) {
        guard let goal else { return }
        let result = plain.withUnsafeBytes {
            CompressedBlocks($0, blocks: blocks, algorithm: goal.algorithm, maxBlocks: goal.maxBlocks) {
                if yields { sched_yield() }
            }
        }
        output.withLock { $0 = result }
    }
}
