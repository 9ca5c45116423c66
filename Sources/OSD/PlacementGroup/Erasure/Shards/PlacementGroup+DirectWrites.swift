import Protocol
import Storage
import Wire

/// The bases of direct writes. Such writes take turns at their object, but the bases of waiting ones are stored ahead. A
/// write uses its base only if it would have asked for just that one when its turn comes.
extension PlacementGroup {
    /// Stores the base for a write that holds its object, and then continues the write.
    func storeDirectBase(_ plan: EncodingPlan, data: Bytes, for execution: Execution) {
        let head = execution.draft.object
        let resume: (DirectBase) -> Void = { [unowned self] outcome in
            var execution = execution
            (execution.directBase, execution.hasRead) = (outcome, true)
            if case .stored(let base) = outcome {
                host.occurred(.directWrite)
                bases.awaitWrite(of: head, naming: base)
            }
            continueWrite(&execution)
        }
        if let link = chains.take(for: execution.request.id, to: head, plan) {
            host.occurred(.baseStoredAhead)
            storeBasesAhead(of: head)
            return link.whenComplete(resume)
        }
        let hasFailed = chains[head].map { $0.last == nil || !$0.links.isEmpty } ?? false
        endChain(of: head)
        let base = storeBase(plan, data: data, of: head, for: .write) { resume(DirectBase($0)) }
        guard let base, plan.chunkSize == host.tuning.erasure.chunkSize else { return }
        chains.begin(head, with: hasFailed ? nil : base)
        storeBasesAhead(of: head)
    }

    /// Continues the object's chain with the next waiting requests, as far as these only write whole stripes.
    func storeBasesAhead(of head: ObjectID) {
        guard let chain = chains[head], chain.last != nil, chain.links.count < BaseChains.longest, hasSpace else {
            return
        }
        var plan = EncodingPlan(
            source: chain.last, chunkSize: host.tuning.erasure.chunkSize, dataShards: coding.scheme.dataShards)
        for (request, _) in requests.waiting(for: head).prefix(BaseChains.longest)
        where !chain.links.contains(where: { $0.request == request.id }) {
            guard request.steps.count == 1, case .write(let offset, let data) = request.steps[0], !data.isEmpty,
                Int(offset) % plan.stripeSize == 0, data.count % plan.stripeSize == 0, !isFenced(request)
            else { return }
            plan.stripes = Array(Int(offset) / plan.stripeSize..<(Int(offset) + data.count) / plan.stripeSize)
            let link = BaseChains.Link(for: request.id, plan)
            let base = storeBase(plan, data: data, of: head, for: .write, isAhead: true) {
                link.complete(DirectBase($0))
            }
            guard let base else { return }
            chains.append(link, storing: base, to: head)
            plan.source = base
        }
    }

    /// Ends the object's chain if no request can use it any more.
    func endUnusedChain(of head: ObjectID) {
        if chains[head] != nil, !requests.isHeld(head), !requests.isAwaited(head) { endChain(of: head) }
    }

    private func endChain(of head: ObjectID) {
        for link in chains.end(head) {
            link.whenComplete { [unowned self] in
                if case .stored(let base) = $0 { releaseUnlessNamed(base, by: head) }
            }
        }
    }
}
