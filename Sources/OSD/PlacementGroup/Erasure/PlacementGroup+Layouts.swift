import Protocol
import Storage
import Wire

/// What the draft of a write waits for.
enum DraftNeed: Error {
    case read(offset: UInt64, length: UInt64)
    /// The base of a direct write.
    case base(EncodingPlan, data: Bytes)
}

/// The outcome of storing the base for a direct write.
enum DirectBase {
    case stored(BaseID)
    /// All data goes to the overlay.
    case refused

    init(_ base: BaseID?) { self = base.map { .stored($0) } ?? .refused }
}

/// Objects as clients see them. In an erasure-coded pool, the store's size and offsets are those of the overlay.
extension PlacementGroup {
    /// Nil for a plain object. If it cannot be read, the store is broken and the OSD stops.
    @inline(__always)
    func layout(of object: ObjectID) -> ObjectLayout? { isErasureCoded ? storedLayout(of: object) : nil }

    private func storedLayout(of object: ObjectID) -> ObjectLayout? {
        do {
            return try ObjectLayout { host.attribute($0, of: object) }
        } catch {
            preconditionFailure("the layout of \(object) cannot be read: \(error)")
        }
    }

    @inline(__always)
    func summary(of object: ObjectID) -> ObjectLayout.Summary? { isErasureCoded ? storedSummary(of: object) : nil }

    private func storedSummary(of object: ObjectID) -> ObjectLayout.Summary? {
        guard let value = host.attribute(ObjectLayout.attribute, of: object) else { return nil }
        do {
            return try ObjectLayout.Summary(decoding: value)
        } catch {
            preconditionFailure("the layout of \(object) cannot be read: \(error)")
        }
    }

    @inline(__always)
    func size(of object: ObjectID) -> UInt64? { summary(of: object)?.size ?? host.size(of: object) }

    /// The parts of a range that are not holes. Lost blocks are among them, so that nobody takes them for zeros.
    func extents(of object: ObjectID, offset: UInt64, length: UInt64) -> [Range<UInt64>] {
        let range = offset..<offset + length
        let stored =
            layout(of: object)?.extents(in: range, dataShards: coding.scheme.dataShards)
            ?? host.extents(of: object, offset: offset, length: length)
        guard let lost = lostBlocks(of: object) else { return stored }
        let within = RangeSet(range.clamped(to: 0..<(size(of: object) ?? 0)))
        return Array(lost.intersection(within).union(RangeSet(stored)).ranges)
    }

    /// The object's version, without its folds.
    func clientVersion(of object: ObjectID) -> Version {
        let version = version(of: object)
        guard let summary = summary(of: object), summary.foldVersion == version else { return version }
        return summary.clientVersion
    }

    func isLayoutAttribute(_ name: Name) -> Bool {
        isErasureCoded && (name == ObjectLayout.attribute || name == ObjectLayout.continuation)
    }

    // MARK: Writes

    /// Replaces the draft's operations on data by operations on slots and on the layout.
    func translate(_ execution: inout Execution) throws(DraftNeed) {
        let (draft, object) = (execution.draft, execution.draft.object)
        guard draft.clientOperations == nil, draft.operations.contains(where: \.changesData) else { return }
        // Changes to data before the object was emptied have no effect.
        let reset = draft.operations.lastIndex { $0 == .remove(object) || $0 == .truncate(object, size: 0) }
        let changes = draft.operations[(reset.map { $0 + 1 } ?? 0)...].filter(\.changesData)
        var stored = draft.operations.filter { !$0.changesData || $0 == .remove(object) }
        let old = draft.isStored ? layout(of: object) : nil
        if reset != nil, draft.exists {
            if draft.isStored, !draft.isRemoved { stored.append(.truncate(object, size: 0)) }
            if old != nil {
                stored += [ObjectLayout.attribute, ObjectLayout.continuation].map { .removeAttribute(object, name: $0) }
            }
            stored.append(.touch(object))
        }
        let isPlain = old == nil || reset != nil
        guard !isPlain || changes.contains(where: { $0.end > host.tuning.erasure.plainSize }) else {
            if old != nil { execution.draft.translate(to: stored + changes) }
            return
        }
        let plainSize = isPlain && reset == nil && draft.isStored ? host.size(of: object) ?? 0 : 0
        let extents = plainSize > 0 ? host.extents(of: object, offset: 0, length: plainSize) : []
        var edit = LayoutEdit(
            (isPlain ? nil : old) ?? ObjectLayout(plainSize: plainSize, extents: extents), of: object,
            isStored: !isPlain,
            fetched: Dictionary(execution.fetched.map { ($0.offset, $0.data) }, uniquingKeysWith: { $1 }))
        try apply(changes, to: &edit, direct: execution.directBase)
        folds.noteChanges(to: object, reset == nil ? edit.changedBlocks : [0..<ObjectLayout.maxBlocks])
        execution.draft.translate(to: stored + edit.finish())
    }

    private func apply(_ changes: [Transaction.Operation], to edit: inout LayoutEdit, direct: DirectBase?)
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
        _ data: Bytes, at offset: UInt64, of object: ObjectID, to edit: inout LayoutEdit, direct: DirectBase?
    )
        throws(LayoutEdit.MissingBlock) -> DraftNeed?
    {
        let (start, end, size) = (Int(offset), Int(offset) + data.count, ObjectLayout.blockSize)
        var plan: EncodingPlan?
        if case .refused? = direct {
        } else if data.count >= 2 * size, hasEnoughKeepers {
            try edit.truncate(to: max(edit.layout.summary.size, UInt64(end)))
            edit.discard((start + size - 1) / size..<end / size)
            plan = encodingPolicy(for: object).directWrite(of: start..<end, to: edit.layout)
        }
        guard let plan, let stripes = plan.ranges.first?.clamped(to: offset..<UInt64(end)) else {
            try edit.write(data, at: offset)
            return nil
        }
        // The first run has no base yet. It only finds the blocks that the ends of the range must fetch.
        var base = BaseID.none
        if case .stored(let stored)? = direct { base = stored }
        let inner = Int(stripes.lowerBound) - start..<Int(stripes.upperBound) - start
        edit.adopt(base, plan, encoded: Array(ObjectLayout.blocks(of: stripes)))
        try edit.write(data[0..<inner.lowerBound], at: offset)
        try edit.write(data[inner.upperBound..<data.count], at: stripes.upperBound)
        return direct == nil ? .base(plan, data: data[inner]) : nil
    }

    /// Handles the effects that a write has had on the layouts of these versions.
    func layoutsChanged(
        from before: [(object: ObjectID, summary: ObjectLayout.Summary?)], by operations: [Transaction.Operation]
    ) {
        for (object, old) in before {
            let new = summary(of: object)
            if let base = old?.base, base != new?.base { bases.release(base, of: object.head, at: info.lastUpdate) }
            if old != nil, new == nil || old?.base != new?.base || operations.contains(where: { $0.replaces(object) }) {
                folds.cancel(object)
            }
            if old?.base != new?.base, damage.objects[object]?.isOfShards == true { recheckShards(of: object) }
            // A plain object's holes are free slots now, and reads in progress must not see what is written there.
            if old == nil, new != nil, object.snap == .head { invalidateReads(of: object) }
            if let new, object.snap == .head { noteWrite(to: object, from: old, to: new) }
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

    /// The size that the object has at least afterwards.
    fileprivate var end: UInt64 {
        switch self {
        case .write(_, let offset, let data): offset + UInt64(data.count)
        case .truncate(_, let size): size
        default: 0
        }
    }

    fileprivate func replaces(_ object: ObjectID) -> Bool {
        switch self {
        case .remove(object), .clone(_, to: object): true
        default: false
        }
    }
}
