import Protocol
import Storage
import Wire

/// Steps that change nothing.
extension StepExecutor {
    /// Evaluates a step that reads or checks the object, in its state after the earlier steps.
    func evaluate(_ step: ObjectOperation, in execution: Execution) -> StepOutcome {
        let draft = execution.draft
        switch step {
        case .compareOmap(let key, let expected):
            return store.omapValue(in: draft, key) == expected ? .done(.empty) : .failed(errno: Errno.canceled)
        case .listSnaps:
            return store.encodedVersionList(of: draft.object.head).map { .done($0) } ?? .failed(errno: Errno.noEntry)
        case .assertUnwatched:
            return draft.exists && !watches.liveWatchers(in: draft).isEmpty ? .failed(errno: Errno.busy) : .done(.empty)
        case .tryWhenFull:
            return .done(.empty)
        case .call(let call):
            return callClassMethod(call, in: execution).outcome
        case .compareExtent where execution.request.dialect != nil && execution.request.isWrite:
            // For Ceph clients, a write compares a missing object with zeros.
            return evaluateData(step, in: execution)
        default:
            return draft.exists ? evaluateOnExistingObject(step, in: execution) : .failed(errno: Errno.noEntry)
        }
    }

    private func evaluateOnExistingObject(_ step: ObjectOperation, in execution: Execution) -> StepOutcome {
        let draft = execution.draft
        switch step {
        case .assertExists:
            return .done(.empty)
        case .listWatchers:
            return .done(WatchRegistry<Host>.encode(watches.liveWatchers(in: draft)))
        case .stat:
            let (version, modified) = (
                store.clientVersion(of: draft.object), store.objectInfo(of: draft.object).modified
            )
            return .done(ObjectStatus(size: store.size(in: draft), version: version, modified: modified).encoded)
        case .getAttribute(let name):
            guard store.isClientAttribute(name), let value = store.attribute(name, in: draft) else {
                return .failed(errno: Errno.noData)
            }
            return .done(value)
        case .getAttributes:
            let entries = store.attributes(in: draft).filter { store.isClientAttribute($0.key) }.sorted {
                $0.key < $1.key
            }
            return .done(.encoding { $0.writeArray(entries) { Attribute($1.key, $1.value).encode(into: &$0) } })
        case .compareAttribute(let name, let comparison, let operand):
            let value = store.isClientAttribute(name) ? store.attribute(name, in: draft) ?? .empty : .empty
            return Self.compare(operand, comparison, value) ? .done(.empty) : .failed(errno: Errno.canceled)
        case .assertVersion(let expected):
            let version = store.clientVersion(of: draft.object)
            return version == expected
                ? .done(.empty) : .failed(errno: version > expected ? Errno.range : Errno.overflow)
        case .getOmap(let keys):
            return omapValues(keys, in: execution)
        case .listOmap(let after, let prefix, let limit):
            guard omapBudget(in: execution) > 0 else { return .failed(errno: Errno.tooLarge) }
            var page = store.omap(in: draft, after: after, prefix: prefix, limit: Int(limit) + 1)
            if page.entries.count > Int(limit) { page.entries.removeLast() }
            return .done(
                .encoding { writer in
                    writer.writeArray(page.entries) { $1.encode(into: &$0) }
                    writer.writeBool(page.isCut)
                })
        default:
            return evaluateData(step, in: execution)
        }
    }

    private func omapValues(_ keys: [Bytes], in execution: Execution) -> StepOutcome {
        var (entries, budget): ([KeyValue], Int) = ([], omapBudget(in: execution))
        for key in keys {
            guard let value = store.omapValue(in: execution.draft, key) else { continue }
            budget -= key.count + value.count
            guard budget >= 0 else { return .failed(errno: Errno.tooLarge) }
            entries.append(KeyValue(key, value))
        }
        return .done(.encoding { $0.writeArray(entries) { $1.encode(into: &$0) } })
    }

    /// How many bytes of omap entries the request may still get after the earlier steps.
    private func omapBudget(in execution: Execution) -> Int {
        zip(execution.request.steps, execution.draft.outputs).reduce(OperationLimits.omapSize) { budget, given in
            switch given.0 {
            case .getOmap, .listOmap: budget - given.1.count
            default: budget
            }
        }
    }

    /// Steps that need the object's data.
    private func evaluateData(_ step: ObjectOperation, in execution: Execution) -> StepOutcome {
        switch step {
        case .read(let offset, let length):
            return store.data(offset: offset, length: UInt64(length), in: execution).map { .done($0) }
                ?? .reads(offset: offset, length: UInt64(length))
        case .sparseRead(let offset, let length):
            return sparseRead(offset, UInt64(length), in: execution)
        case .compareExtent(let offset, let expected):
            guard let data = store.data(offset: offset, length: UInt64(expected.count), in: execution) else {
                return .reads(offset: offset, length: UInt64(expected.count))
            }
            guard let mismatch = Self.firstMismatch(data, expected) else { return .done(.empty) }
            return .failed(errno: OperationLimits.mismatch + Int32(mismatch))
        default:
            return .failed(errno: Errno.invalid)
        }
    }

    private func sparseRead(_ offset: UInt64, _ length: UInt64, in execution: Execution) -> StepOutcome {
        let draft = execution.draft
        guard draft.operations.isEmpty else {
            // Extents are known only once the data is stored, so blocks of zeros count as holes.
            return store.data(offset: offset, length: length, in: execution).map {
                .done(SparseData($0, at: offset).encoded)
            }
                ?? .reads(offset: offset, length: length)
        }
        let extents = store.extents(of: draft.object, offset: offset, length: length)
        guard let first = extents.first, let last = extents.last else {
            return .done(SparseData(extents: [], data: .empty).encoded)
        }
        let (start, span) = (first.lowerBound, last.upperBound - first.lowerBound)
        guard let data = store.data(offset: start, length: span, in: execution) else {
            return .reads(offset: start, length: span)
        }
        return .done(SparseData(data, at: start, extents).encoded)
    }

    /// The first byte that differs; bytes that `data` does not have count as zeros.
    private static func firstMismatch(_ data: Bytes, _ expected: Bytes) -> Int? {
        data.withUnsafeBytes { have in
            expected.withUnsafeBytes { want in
                want.indices.first { want[$0] != ($0 < have.count ? have[$0] : 0) }
            }
        }
    }

    private static func compare(_ operand: AttributeOperand, _ comparison: Comparison, _ value: Bytes) -> Bool {
        switch operand {
        case .bytes(let bytes): comparison.holds(bytes, value)
        case .number(let number): comparison.holds(number, UInt64(String(value)) ?? 0)
        }
    }
}
