import ClusterMap
import Protocol
import Storage
import Wire

/// A prerequisite for completing the draft of a write.
enum DraftNeed: Error {
    case read(offset: UInt64, length: UInt64)
    /// The base of a direct write.
    case base(EncodingPlan, data: Bytes)
    /// Space that folds may free. The write begins again.
    case space
}

/// The outcome of storing the base for a direct write.
enum DirectWriteOutcome {
    case stored(BaseID)
    /// The base could not be stored, so all data goes to the overlay.
    case refused

    init(_ base: BaseID?) { self = base.map { .stored($0) } ?? .refused }
}

/// Turns a client's write into changes to the object's overlay and layout. Whole stripes bypass the overlay and go into
/// a new base. This is called a direct write.
///
/// Direct writes to one object run one at a time, but the bases for queued writes are stored in advance. A write uses
/// its prepared base only if the encoding plan has not changed in the meantime.
///
/// In a full PG of a pool with compression, overwrites of coded blocks are direct writes too, however small. So each shard
/// holder can delay or refuse them before anything changes.
final class ErasureWriter<Host: PGHost>: ErasurePart<Host>, UsesScheduler, UsesExecutor, UsesReader, UsesReplicator {
    private var chains = BaseChains()
    private var refused = RefusedOverwrites()

    // MARK: Writes

    /// Replaces the draft's operations on data by operations on slots and on the layout.
    func translateToOverlayOperations(_ execution: inout Execution) throws(DraftNeed) {
        let (draft, object) = (execution.draft, execution.draft.object)
        guard draft.clientOperations == nil, draft.operations.contains(where: \.changesData) else { return }
        // Changes to data before the object was emptied have no effect.
        let reset = draft.operations.lastIndex { $0 == .remove(object) || $0 == .truncate(object, size: 0) }
        let changes = draft.operations[(reset.map { $0 + 1 } ?? 0)...].filter(\.changesData)
        var stored = draft.operations.filter { !$0.changesData || $0 == .remove(object) }
        let old = draft.isStored ? store.layout(of: object) : nil
        if reset != nil, draft.exists {
            if draft.isStored, !draft.isRemoved { stored.append(.truncate(object, size: 0)) }
            if old != nil {
                stored += [ObjectLayout.attribute, ObjectLayout.continuation].map { .removeAttribute(object, name: $0) }
            }
            stored.append(.touch(object))
        }
        let isPlain = old == nil || reset != nil
        guard !isPlain || changes.contains(where: { $0.end > host.tuning.erasure.plainSize }) else {
            if old != nil { execution.draft.replaceOperations(to: stored + changes) }
            return
        }
        let plainSize = isPlain && reset == nil && draft.isStored ? host.size(of: object) ?? 0 : 0
        let extents = plainSize > 0 ? host.extents(of: object, offset: 0, length: plainSize) : []
        var edit = LayoutEdit(
            (isPlain ? nil : old) ?? ObjectLayout(plainSize: plainSize, extents: extents), of: object,
            isStored: !isPlain,
            fetched: Dictionary(execution.fetched.map { ($0.offset, $0.data) }, uniquingKeysWith: { $1 }))
        if let overwrite = stripeOverwrite(for: changes, in: edit.layout, execution) {
            execution.overwritesStripes = true
            guard case .stored(let base)? = execution.directBase else {
                throw overwrite.nextNeed(after: execution.fetched)
            }
            overwrite.apply(base, to: &edit)
            // Reads of the stripes' other blocks may use the slots that become free.
            if edit.layout.slots != old?.slots { reader.invalidateReads(of: object) }
        } else {
            try apply(changes, to: &edit, direct: execution.directBase)
        }
        parts.folds.recordChanges(to: object, reset == nil ? edit.changedBlocks : [0..<ObjectLayout.maxBlocks])
        execution.draft.replaceOperations(to: stored + edit.finish())
    }

    private func apply(_ changes: [Transaction.Operation], to edit: inout LayoutEdit, direct: DirectWriteOutcome?)
        throws(DraftNeed)
    {
        var need: DraftNeed?
        do throws(LayoutEdit.MissingBlock) {
            for (index, change) in changes.enumerated() {
                switch change {
                case .write(let object, let offset, let data) where index == changes.count - 1:
                    need = try write(data, at: offset, of: object, to: &edit, direct: direct)
                case .write(_, let offset, let data): try edit.write(data, at: offset)
                case .zero(_, let offset, let length): try edit.zero(offset..<offset + length)
                case .truncate(_, let size): try edit.truncate(to: size)
                default: preconditionFailure("\(change) changes no data")
                }
            }
        } catch {
            need = .read(offset: error.offset, length: PGLimits.blockSize)
        }
        if let need { throw need }
    }

    /// Whole stripes of a request's last write go into a new base, and the rest into the overlay.
    private func write(
        _ data: Bytes, at offset: UInt64, of object: ObjectID, to edit: inout LayoutEdit, direct: DirectWriteOutcome?
    )
        throws(LayoutEdit.MissingBlock) -> DraftNeed?
    {
        let (start, end, size) = (Int(offset), Int(offset) + data.count, ObjectLayout.blockSize)
        var plan: EncodingPlan?
        if case .refused? = direct {
        } else if data.count >= 2 * size, parts.client.hasEnoughShardHolders {
            try edit.truncate(to: max(edit.layout.summary.size, UInt64(end)))
            edit.discard((start + size - 1) / size..<end / size)
            plan = parts.bases.encodingPolicy(for: object).directWrite(of: start..<end, to: edit.layout)
        }
        guard let plan, let stripes = plan.ranges.first?.clamped(to: offset..<UInt64(end)) else {
            try edit.write(data, at: offset)
            return nil
        }
        // This runs twice. The first time there is no base yet, and the edit only finds the partial blocks that have to
        // be read.
        var base = BaseID.none
        if case .stored(let stored)? = direct { base = stored }
        let inner = Int(stripes.lowerBound) - start..<Int(stripes.upperBound) - start
        edit.adopt(base, plan, encoded: Array(ObjectLayout.blocks(of: stripes)))
        try edit.write(data[0..<inner.lowerBound], at: offset)
        try edit.write(data[inner.upperBound..<data.count], at: stripes.upperBound)
        return direct == nil ? .base(plan, data: data[inner]) : nil
    }

    // MARK: Full PGs

    private var overwritesStripes: Bool {
        host.compresses(id.pool) && replicator.isFull && parts.client.hasEnoughShardHolders
    }

    func mayOverwriteStripes(_ request: OperationRequest) -> Bool {
        overwritesStripes && request.steps.count(where: \.changesData) == 1 && !refused.mustFail(request.object)
    }

    /// A write also waits for its object's fold, which frees space, and which new stripes would cancel.
    func mustWaitForSpace(_ request: OperationRequest) -> Bool {
        request.isWrite
            && (refused.mustWait(request.object) || parts.folds.isFolding(request.object) && overwritesStripes)
    }

    func hasGivenUp(on head: ObjectID) -> Bool { refused.mustFail(head) }

    func retryRefusedOverwrites() { refused.tick().forEach(scheduler.resumeWaitingRequests) }

    private func stripeOverwrite(for changes: [Transaction.Operation], in layout: ObjectLayout, _ execution: Execution)
        -> StripeOverwrite?
    {
        guard execution.overwritesStripes || execution.directBase == nil && mayOverwriteStripes(execution.request),
            changes.count == 1, case .write(let object, let offset, let data) = changes[0]
        else { return nil }
        return StripeOverwrite(data, at: offset, in: layout, parts.bases.encodingPolicy(for: object))
    }

    // MARK: Direct writes

    /// Stores the base for a write that holds the object lock, and then continues the write.
    func storeDirectBase(_ plan: EncodingPlan, data: Bytes, for execution: Execution) {
        let head = execution.draft.object
        let resume: (DirectWriteOutcome) -> Void = { [unowned self] outcome in
            var execution = execution
            (execution.directBase, execution.hasRead) = (outcome, true)
            if case .stored(let base) = outcome {
                host.occurred(.directWrite)
                parts.bases.retainForWrite(of: head, naming: base)
            }
            executor.continueWrite(&execution)
        }
        if execution.overwritesStripes {
            releasePreparedBases(of: head)
            parts.bases.storeBase(plan, data: data, of: head, for: .overwrite) { [unowned self] base in
                refused.record(isStored: base != nil, head)
                if let base {
                    resume(.stored(base))
                } else {
                    scheduler.restartRequest(execution.request, execution.client)
                }
            }
            return
        }
        if let link = chains.takePreparedBase(for: execution.request.id, to: head, plan) {
            host.occurred(.baseStoredAhead)
            storeBasesAhead(of: head)
            return link.whenComplete(resume)
        }
        let hasFailed = chains[head].map { $0.last == nil || !$0.links.isEmpty } ?? false
        releasePreparedBases(of: head)
        let base = parts.bases.storeBase(plan, data: data, of: head, for: .write) { resume(DirectWriteOutcome($0)) }
        guard let base, plan.chunkSize == host.tuning.erasure.chunkSize else { return }
        chains.beginChain(head, with: hasFailed ? nil : base)
        storeBasesAhead(of: head)
    }

    /// Stores bases in advance for the writes that wait for the object lock. Stops at the first request that is not a
    /// write of whole stripes.
    func storeBasesAhead(of head: ObjectID) {
        guard let chain = chains[head], chain.last != nil, chain.links.count < BaseChains.longest, replicator.hasSpace
        else {
            return
        }
        var plan = EncodingPlan(
            source: chain.last, chunkSize: host.tuning.erasure.chunkSize, dataShards: parts.scheme.dataShards)
        for request in scheduler.requests.waitingRequests(for: head).prefix(BaseChains.longest).map({ $0.request })
        where !chain.links.contains(where: { $0.request == request.id }) {
            guard request.steps.count == 1, case .write(let offset, let data) = request.steps[0], !data.isEmpty,
                Int(offset) % plan.stripeSize == 0, data.count % plan.stripeSize == 0, !isFenced(request)
            else { return }
            plan.stripes = Array(Int(offset) / plan.stripeSize..<(Int(offset) + data.count) / plan.stripeSize)
            let link = BaseChains.PreparedBase(for: request.id, plan)
            let base = parts.bases.storeBase(plan, data: data, of: head, for: .write, isAhead: true) {
                link.complete(DirectWriteOutcome($0))
            }
            guard let base else { return }
            chains.append(link, storing: base, to: head)
            plan.source = base
        }
    }

    /// Releases the bases that were stored in advance, if no request holds or waits for the object lock.
    func endUnusedChain(of head: ObjectID) {
        if chains[head] != nil, !scheduler.requests.isHeld(head), !scheduler.requests.hasWaitingRequests(head) {
            releasePreparedBases(of: head)
        }
    }

    private func releasePreparedBases(of head: ObjectID) {
        for link in chains.removeChain(head) {
            link.whenComplete { [unowned self] in
                if case .stored(let base) = $0 { parts.bases.releaseIfUnreferenced(base, by: head) }
            }
        }
    }

    func endUnusedChains() { chains.heads.forEach(endUnusedChain) }

    func cancel() { (chains, refused) = (BaseChains(), RefusedOverwrites()) }
}

extension ObjectOperation {
    fileprivate var changesData: Bool {
        switch self {
        case .write, .writeSame, .writeFull, .append, .zero, .truncate, .remove: true
        default: false
        }
    }
}

extension Transaction.Operation {
    fileprivate var changesData: Bool {
        switch self {
        case .write, .zero, .truncate, .remove: true
        default: false
        }
    }

    /// The object's minimum size after this operation.
    fileprivate var end: UInt64 {
        switch self {
        case .write(_, let offset, let data): offset + UInt64(data.count)
        case .truncate(_, let size): size
        default: 0
        }
    }
}
