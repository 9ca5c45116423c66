import Storage
import Wire

/// How a write of recovery stores its blocks of one unit.
enum PreparedForm {
    /// A few blocks that did not compress.
    case loose
    /// This includes the blocks of the unit's later writes.
    case compressed(CompressedBlocks)
    case alreadyStored
}

/// Compresses the units that recovery is about to write, so that they never take their plain size. The rewriter
/// handles the rest of the data. A result is used only for a write of the same bytes.
final class RecoveryCompressor<Device: BlockDevice> {
    private struct Arrival {
        let number: UInt64
        let object: ObjectID
        let maxLooseBlocks: Int
        /// By the index of their unit.
        var tasks: [Int: CompressionTask]
        /// The load that waits; nil once the tasks have run.
        var token: UInt64?
        var seconds = 0
    }

    private unowned let device: Device
    private var arrivals: [Arrival] = []
    private var lastNumber: UInt64 = 0
    /// The prepared units that the current transaction has yet to write.
    private var selected: [Int: (form: PreparedForm, bytesLeft: Int)] = [:]

    init(device: Device) { self.device = device }

    var isIdle: Bool { arrivals.allSatisfy { $0.token == nil } }

    /// Returns true if nothing is left to compress for the need. Otherwise `complete` will return the token.
    func prepare(_ need: StoreNeed, token: UInt64, policy: (ObjectID) -> CompressionPolicy?) -> Bool {
        guard case .recovery(let operations) = need, let object = operations.last?.object, let policy = policy(object),
            let writes = UnitWrites(operations)
        else { return true }
        var tasks: [Int: CompressionTask] = [:]
        for (index, unit) in writes.units where find(unit, index, of: object) == nil {
            let goal = CompressionGoal(
                algorithm: policy.algorithm, maxBlocks: policy.maxBlocks(for: unit.blocks.nonzeroBitCount))
            tasks[index] = CompressionTask(unit.plain, blocks: unit.blocks, goal: goal.maxBlocks > 0 ? goal : nil)
        }
        guard !tasks.isEmpty else { return true }
        lastNumber += 1
        let most = min(policy.maxBlocks(for: StoreLimits.blocksPerUnit), StoreLimits.blocksPerUnit - 1)
        arrivals.append(Arrival(number: lastNumber, object: object, maxLooseBlocks: most, tasks: tasks, token: token))
        device.compute({ [tasks] in for task in tasks.values { task.run() } }, tag: IOTag(.recovery, lastNumber))
        return false
    }

    func complete(_ number: UInt64) -> UInt64 {
        guard let position = arrivals.firstIndex(where: { $0.number == number }),
            let token = arrivals[position].token.take()
        else { preconditionFailure("compression \(number) completes and is not in progress") }
        return token
    }

    /// Finds the prepared units of the transaction that is applied next.
    func selectUnits(of operations: [Transaction.Operation]) {
        guard arrivals.contains(where: { arrival in operations.contains { $0.object == arrival.object } }),
            let writes = UnitWrites(operations)
        else { return }
        for (index, unit) in writes.units {
            guard let position = find(unit, index, of: writes.object) else { continue }
            if let result = arrivals[position].tasks.removeValue(forKey: index)?.result {
                selected[index] = (.compressed(result), unit.plain.count)
            } else if unit.blocks.nonzeroBitCount <= arrivals[position].maxLooseBlocks {
                selected[index] = (.loose, unit.plain.count)
            }
            if arrivals[position].tasks.isEmpty { arrivals.remove(at: position) }
        }
    }

    var hasSelectedUnits: Bool { !selected.isEmpty }

    /// How a write of this size to one unit is stored; nil if it stays plain. While units are selected, every write
    /// must ask. A plain unit that is changed in place stays plain, because no space was reserved for it.
    func take(_ bytes: Int, of object: CachedObject, _ index: Int, replacesUnit: Bool) -> PreparedForm? {
        guard let (form, bytesLeft) = selected.removeValue(forKey: index) else { return nil }
        switch form {
        case .loose:
            return object.unit(index) == nil && object.record?.size ?? 0 > StoreLimits.maxSmallObjectBytes ? form : nil
        case .compressed where !replacesUnit && object.unit(index)?.isPacked == false:
            return nil
        case .compressed, .alreadyStored:
            if bytes < bytesLeft { selected[index] = (.alreadyStored, bytesLeft - bytes) }
            return form
        }
    }

    /// Drops the results for writes that were refused or abandoned.
    func secondPassed() {
        for position in arrivals.indices where arrivals[position].token == nil { arrivals[position].seconds += 1 }
        arrivals.removeAll { $0.seconds > RewriteLimits.recoverySeconds }
    }

    private func find(_ unit: (blocks: UInt16, plain: Bytes), _ index: Int, of object: ObjectID) -> Int? {
        arrivals.firstIndex {
            $0.token == nil && $0.object == object && $0.tasks[index].map { ($0.blocks, $0.plain) == unit } == true
        }
    }
}
