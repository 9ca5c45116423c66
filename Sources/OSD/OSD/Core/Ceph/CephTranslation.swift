import CephClasses
import CephWire
import ObjectClass
import Protocol
import Storage
import Wire

/// A Ceph client's request translated into a native one, and the rules for translating the reply.
struct CephTranslation {
    enum Format {
        case outputs([CephOutput])
        case listing(CephObjectListing)
    }

    private(set) var request: OperationRequest
    let format: Format
    /// The lookup that must finish first. The request is then translated again.
    private(set) var lookup: CephLookup?

    /// `found` is the result of the lookup. `allows` says whether the client's key allows a request.
    init(
        _ asked: CephObjectRequest, id: RequestID, found: CephLookup.Result?, classes: ObjectClasses,
        allows: (OperationRequest) -> Bool
    ) throws(CephPlan.Refusal) {
        guard asked.locator.isEmpty, asked.flags.isDisjoint(with: .ofCacheTiers) else {
            throw CephPlan.Refusal(errno: Errno.notSupported)
        }
        // Refuse a malformed request. If the connection were closed instead, the client would resend it endlessly.
        let listing: CephObjectListing?
        do throws(WireError) { listing = try CephObjectListing(asked) } catch {
            throw CephPlan.Refusal(errno: Errno.invalid)
        }
        var dialect = RequestDialect()
        if let listing {
            format = .listing(listing)
            request = OperationRequest(
                id: id, epoch: asked.epoch, group: asked.group, object: listing.object, steps: [listing.step])
            dialect.spansNamespaces = listing.spansNamespaces
            request.dialect = dialect
            return
        }
        let plan = try CephPlan(asked, instance: id.client, found: found, classes: classes)
        let locator = CephLookup.ObjectLocator(pool: asked.group.pool, namespace: asked.namespace, name: asked.name)
        guard let object = locator.object else {
            let isLong = asked.namespace.count + asked.name.count >= ObjectName.limit
            throw CephPlan.Refusal(errno: isLong ? Errno.nameTooLong : Errno.invalid)
        }
        request = OperationRequest(id: id, epoch: asked.epoch, group: asked.group, object: object, steps: plan.steps)
        let guards = Self.guardSteps(for: asked, plan, isWrite: request.isWrite)
        let outputs = guards.isEmpty ? plan.outputs : plan.outputs.map { $0.shiftingSteps(by: guards.count) }
        format = .outputs(outputs)
        if !guards.isEmpty { request.steps.insert(contentsOf: guards, at: 0) }
        try addFinalSteps(for: asked, plan, allows: allows)
        try setSnapshots(of: asked)
        dialect.optionalSteps = outputs.filter(\.isOptional).map(\.steps)
        dialect.waitsForSpace = asked.flags.isDisjoint(with: [.triesWhenFull, .forcesWhenFull])
        dialect.followsWrites = asked.flags.contains(.isOrdered)
        // Commands use a header's modification time as the image's last use, so a client's clock must not set it.
        if asked.modified != 0, !ImageRequests.isHeaderObject(asked.name) { dialect.modified = asked.modified }
        request.dialect = dialect
        switch found {
        case nil: lookup = neededLookup(for: plan, on: locator, allows: allows)
        case .context(let context)?: request.context = context
        case .failed(let errno)? where !plan.hasCopy:
            request.steps = [CephSteps.fail(errno, changes: request.isWrite)]
        default: break
        }
    }

    /// The guard steps that run before the steps of the request's operations.
    private static func guardSteps(for asked: CephObjectRequest, _ plan: CephPlan, isWrite: Bool) -> [ObjectOperation] {
        guard isWrite else {
            // A read of a missing object fails with ENOENT, even if its operations have FAILOK or would return another
            // error.
            let hasVersion = asked.operations.contains { $0.code == CephOperation.Code.assertVersion.rawValue }
            return hasVersion || plan.outputs.contains(where: \.isOptional) ? [.assertExists] : []
        }
        return asked.flags.contains(.ordersSnapshots) && !asked.isStandalone
            ? [CephSteps.assertNoNewerSnapSequence(asked.sequence)] : []
    }

    private mutating func addFinalSteps(
        for asked: CephObjectRequest, _ plan: CephPlan, allows: (OperationRequest) -> Bool
    ) throws(CephPlan.Refusal) {
        guard !asked.isStandalone else { return }
        let removal = removal
        do throws(WireError) {
            request.steps += try ImageRequests.extraSteps(to: plan.steps, on: asked.name) { allows(removal) }
        } catch { throw CephPlan.Refusal(errno: Errno.invalid) }
        if !asked.flags.isDisjoint(with: [.triesWhenFull, .forcesWhenFull]), request.isWrite {
            request.steps.append(.tryWhenFull)
        }
    }

    private mutating func setSnapshots(of asked: CephObjectRequest) throws(CephPlan.Refusal) {
        // A request for all versions is addressed to the head.
        if asked.snap <= .last { request.snap = asked.snap }
        guard request.isWrite else { return }
        guard request.snap == .head else { throw CephPlan.Refusal(errno: Errno.invalid) }
        // A watch changes nothing that a snapshot must preserve.
        guard asked.sequence > .none, asked.operations.contains(where: { $0.code != CephOperation.Code.watch.rawValue })
        else { return }
        guard let context = SnapContext(sequence: asked.sequence, snaps: asked.snaps) else {
            throw CephPlan.Refusal(errno: Errno.invalid)
        }
        request.context = context
    }

    /// A request that only a key with full write access to the object may send.
    private var removal: OperationRequest {
        OperationRequest(
            id: request.id, epoch: request.epoch, group: request.group, object: request.object, steps: [.remove])
    }

    private func neededLookup(
        for plan: CephPlan, on locator: CephLookup.ObjectLocator, allows: (OperationRequest) -> Bool
    ) -> CephLookup? {
        if let source = plan.source {
            let locator = CephLookup.ObjectLocator(pool: source.pool, namespace: source.namespace, name: source.name)
            return .source(locator, at: source.snap, version: source.version)
        }
        if let clone = ImageRequests.detachedClone(plan.steps) {
            let child = CephLookup.ObjectLocator(
                pool: clone.pool, namespace: Bytes(clone.namespace.text), name: Bytes(clone.id))
            return .detach(child, from: locator, at: clone.snap, mayChangeParent: allows(removal))
        }
        if ImageRequests.isHeaderObject(locator.name) {
            if plan.steps == [.remove] { return .removal(locator) }
            return ImageRequests.snapReleasingParent(plan.steps).map { .parentRelease(locator, by: $0) }
        }
        guard ImageRequests.isData(locator.name) else { return nil }
        if case .rollback(let snap)? = plan.steps.first { return .rollback(locator, to: snap) }
        if plan.steps.contains(.listSnaps) { return .versions(locator) }
        return request.context.isNone && ImageRequests.isCopyUpOnly(plan.steps) ? .copyUp(locator) : nil
    }

    mutating func skipLookup() { lookup = nil }

    /// Frees the data of a request that the client will send again.
    mutating func dropSteps() { request.steps = [] }

    // MARK: Replies

    /// Fills in the results of the operations and their outputs. For a request that has failed, these are the results
    /// up to the operation that failed.
    func fillResults(
        _ answer: inout CephObjectReply, from reply: OperationReply, errno: Int32, by names: CephClientIDs
    ) throws(WireError) {
        switch format {
        case .listing(let listing):
            guard errno == 0 else { return }
            let (result, output) = try listing.makeReply(reply.outputs.first ?? .empty)
            (answer.result, answer.outputs) = (result, [output])
        case .outputs(let outputs):
            let failed = errno == 0 ? nil : failedOperation(of: outputs, reply, errno: errno)
            let hasOutputs = !request.isWrite || answer.request.flags.contains(.wantsOutputs)
            for output in outputs[..<(failed ?? outputs.count)] {
                guard hasOutputs else {
                    answer.results.append(output.result(reply.outputs))
                    continue
                }
                let outcome = try output.outcome(reply.outputs, by: names)
                answer.results.append(outcome.result)
                answer.outputs.append(outcome.output)
            }
            if failed != nil {
                answer.results.append(answer.result)
            } else if hasOutputs {
                answer.result = max(0, answer.results.last ?? 0)
            }
        }
    }

    private func failedOperation(of outputs: [CephOutput], _ reply: OperationReply, errno: Int32) -> Int {
        var step = reply.outputs.count
        // A permission error has its reason in the outputs.
        if errno == Errno.notPermitted { return 0 }
        if step >= request.steps.count {
            // The log does not record which step of a resent write failed, but only a comparison can mismatch.
            let comparison = request.steps.firstIndex { if case .compareExtent = $0 { true } else { false } }
            step = errno >= OperationLimits.mismatch ? comparison ?? 0 : 0
        }
        // Any trailing steps count as part of the last operation.
        return outputs.firstIndex { step < $0.steps.upperBound } ?? outputs.count - 1
    }
}

extension CephOutput {
    fileprivate func shiftingSteps(by count: Int) -> CephOutput {
        CephOutput(steps: steps.lowerBound + count..<steps.upperBound + count, format: format, isOptional: isOptional)
    }
}

extension CephObjectRequest {
    /// True for a request to which no step may be added.
    fileprivate var isStandalone: Bool { CephOperation.Code(rawValue: operations[0].code)?.isStandalone == true }
}
