import Storage
import Wire

/// Compresses the whole units that recovery is about to write, so that they never take their plain size. The rewriter
/// handles the rest of the data. A result is used only for a write of the same bytes.
final class RecoveryCompressor<Device: BlockDevice> {
    private struct Arrival {
        let number: UInt64
        let object: ObjectID
        /// By the index of their unit.
        var tasks: [Int: CompressionTask]
        /// The load that waits; nil once the tasks have run.
        var token: UInt64?
        var seconds = 0
    }

    private unowned let device: Device
    private var arrivals: [Arrival] = []
    private var lastNumber: UInt64 = 0

    init(device: Device) { self.device = device }

    var isIdle: Bool { arrivals.allSatisfy { $0.token == nil } }

    /// Returns true if nothing is left to compress for the need. Otherwise `complete` will return the token.
    func prepare(_ need: StoreNeed, token: UInt64, policy: (ObjectID) -> CompressionPolicy?) -> Bool {
        guard case .recovery(let operations) = need, let object = operations.last?.object, let policy = policy(object)
        else { return true }
        let size = StoreLimits.unitSize
        let goal = CompressionGoal(
            algorithm: policy.algorithm, maxBlocks: policy.maxBlocks(for: StoreLimits.blocksPerUnit))
        var tasks: [Int: CompressionTask] = [:]
        for case .write(object, let offset, let data) in operations where goal.maxBlocks > 0 {
            for start in stride(from: (size - Int(offset) % size) % size, through: data.count - size, by: size) {
                let index = (Int(offset) + start) / size, plain = data[start..<start + size]
                if find(plain, index, of: object) == nil {
                    tasks[index] = CompressionTask(plain, blocks: .max, goal: goal)
                }
            }
        }
        guard !tasks.isEmpty else { return true }
        lastNumber += 1
        arrivals.append(Arrival(number: lastNumber, object: object, tasks: tasks, token: token))
        device.compute({ [tasks] in for task in tasks.values { task.run() } }, tag: IOTag(.recovery, lastNumber))
        return false
    }

    func complete(_ number: UInt64) -> UInt64 {
        guard let position = arrivals.firstIndex(where: { $0.number == number }),
            let token = arrivals[position].token.take()
        else { preconditionFailure("compression \(number) completes and is not in progress") }
        return token
    }

    func hasUnits(of object: ObjectID) -> Bool { arrivals.contains { $0.object == object } }

    /// The compressed form of a unit that is being written; nil if there is none.
    func take(_ plain: Bytes, _ index: Int, of object: ObjectID) -> CompressedBlocks? {
        guard let position = find(plain, index, of: object) else { return nil }
        let task = arrivals[position].tasks.removeValue(forKey: index)
        if arrivals[position].tasks.isEmpty { arrivals.remove(at: position) }
        return task?.result
    }

    /// Drops the results for writes that were refused or abandoned.
    func secondPassed() {
        for position in arrivals.indices where arrivals[position].token == nil { arrivals[position].seconds += 1 }
        arrivals.removeAll { $0.seconds > RewriteLimits.recoverySeconds }
    }

    private func find(_ plain: Bytes, _ index: Int, of object: ObjectID) -> Int? {
        arrivals.firstIndex { $0.token == nil && $0.object == object && $0.tasks[index]?.plain == plain }
    }
}
