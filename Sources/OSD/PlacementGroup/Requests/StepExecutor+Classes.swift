import ClusterMap
import ObjectClass
import Protocol
import Storage
import Wire

extension StepExecutor {
    /// Runs a class method, and returns its outcome and the resulting draft.
    func callClassMethod(_ call: ClassCall, in execution: Execution) -> (outcome: StepOutcome, draft: ObjectDraft) {
        guard let method = host.classes.method(call) else {
            return (.failed(errno: Errno.notSupported), execution.draft)
        }
        guard call.changes || !method.changes, execution.fetched.count <= PGLimits.classReads else {
            return (.failed(errno: Errno.invalid), execution.draft)
        }
        let context = DraftContext(executor: self, execution: execution, method: method)
        do throws(ClassFailure) {
            let output = try method.body(context, call.input)
            guard output.count <= OperationLimits.classData else {
                return (.failed(errno: Errno.tooLarge), execution.draft)
            }
            return (.done(output), context.execution.draft)
        } catch {
            switch error {
            case .errno(let errno): return (.failed(errno: errno), execution.draft)
            case .reads(let offset, let length): return (.reads(offset: offset, length: length), execution.draft)
            }
        }
    }
}

/// A draft, as a method of an object class sees it.
private final class DraftContext<Host: PGHost>: ObjectContext {
    let executor: StepExecutor<Host>
    var execution: Execution
    let method: ObjectClasses.Method

    init(executor: StepExecutor<Host>, execution: Execution, method: ObjectClasses.Method) {
        (self.executor, self.execution, self.method) = (executor, execution, method)
    }

    var client: UInt64 { execution.request.id.client }
    var clientName: String { executor.host.name(of: execution.client) ?? "unknown" }
    var wallNanoseconds: UInt64 { executor.host.wallNanoseconds }
    var level: FormatLevel { executor.host.flags.level }

    func anyVersionHas(attribute name: Name) -> Bool {
        let head = execution.draft.object.head
        let versions = [head] + executor.store.snapSet(of: head).clones.map { head.at($0) }
        return versions.contains { executor.host.attribute(name, of: $0) != nil }
    }

    func perform(_ step: ObjectOperation) throws(ClassFailure) -> Bytes {
        switch step {
        case .call, .watch, .unwatch, .notify, .acknowledge, .listObjects: throw .errno(Errno.invalid)
        default: break
        }
        guard method.changes || !step.isWrite else { throw .errno(Errno.invalid) }
        if method.isLoaded, step.isWrite { try chargeMetadataBudget(step) }
        switch step.isWrite ? executor.applyStep(step, in: &execution) : executor.evaluate(step, in: execution) {
        case .done(let output): return output
        case .failed(let errno): throw .errno(errno)
        case .reads(let offset, let length): throw .reads(offset: offset, length: length)
        }
    }

    /// The changes of loaded classes share the request's limit for metadata, so that its transaction fits into a
    /// message and into the journal. The fixed cost of each change bounds their number.
    private func chargeMetadataBudget(_ step: ObjectOperation) throws(ClassFailure) {
        let cost = PGLimits.classChangeCost + Bytes.encoding(capacity: 256) { step.encode(into: &$0) }.count
        guard execution.request.metadataSize + execution.draft.classBytes + cost <= OperationLimits.metadataSize else {
            throw .errno(Errno.tooLarge)
        }
        execution.draft.classBytes += cost
    }

    func extents(offset: UInt64, length: UInt64) throws(ClassFailure) -> [Range<UInt64>] {
        let draft = execution.draft
        guard draft.exists else { throw .errno(Errno.noEntry) }
        if draft.operations.isEmpty {
            return executor.store.extents(of: draft.object, offset: offset, length: length)
        }
        // Data that is not stored yet has no holes.
        let end = min(offset + length, executor.store.size(in: draft))
        return offset < end ? [offset..<end] : []
    }
}
