import Protocol
import RADOS
import Wire

/// Writing to whole-object clones, as `rbd` creates them. An object that does not exist reads as the parent's. The
/// first change copies up all of the parent's data in the request that creates the object, so Ceph clients never see an
/// incomplete one. If the image has snapshots, the copy-up is a separate request, so that they get the data, too.
extension Image {
    /// Applies a part's change, if its object exists.
    func applyWholeObjectChange(_ part: RequestPart, _ layering: Layering) {
        submitWholeObjectChange([.assertExists], part, layering)
    }

    /// Creates the object with the parent's data, and applies the part's change.
    func applyWholeObjectChange(
        _ part: RequestPart, parentData pieces: [(offset: UInt64, data: Bytes)], _ layering: Layering
    ) {
        let (index, _, range) = locate(of: part)
        let parent = pieces.map { (offset: layout.locate(of: $0.offset).offset, data: $0.data) }
        var kept = [0..<layout.objectSize]
        // Skip the data that the part overwrites, so that the request is no larger than an object.
        if case .write = requests[index].kind { kept = [0..<range.lowerBound, range.upperBound..<layout.objectSize] }
        let steps = kept.flatMap { LayerPieces.writes(parent, in: $0) }
        submitWholeObjectChange([.create(exclusive: true)] + steps, part, layering)
    }

    /// Creates the object with the parent's data, if snapshots need it before the change. Other parts on the object
    /// wait.
    func copyUp(_ pieces: [(offset: UInt64, data: Bytes)], for part: RequestPart, _ layering: Layering) -> Bool {
        let (index, object, _) = locate(of: part)
        let context = scopeOfChange(index).context
        guard !context.snaps.isEmpty else { return false }
        let parent = pieces.map { (offset: layout.locate(of: $0.offset).offset, data: $0.data) }
        let writes = LayerPieces.writes(parent, in: 0..<layout.objectSize)
        // A missing object reads as zeros in snapshots, too.
        guard !writes.isEmpty else { return false }
        let older = layout.copyUpContext(of: object, context, overlap: layering.layers[0].overlap, overlaps: overlaps)
        submit(
            [.create(exclusive: true)] + writes, on: object, index, .copyUp(part, object: object), layering,
            in: SnapshotScope(context: older))
        return true
    }

    /// Handles the reply to a copy-up. Unless it failed, the object now has the parent's data, from this client or
    /// another.
    func handleCopyUpReply(
        _ part: RequestPart, _ object: UInt64, _ reply: OperationReply, _ errno: Int32, _ layering: Layering
    ) {
        layering.endChange(of: object)
        layering.queues[object]?.isFetching = false
        if !reply.isAnswer || errno != 0 && errno != Errno.exists {
            handlePartReply(part, reply)
        } else {
            isRemoved ? fail(part, Errno.noEntry) : applyWholeObjectChange(part, layering)
        }
        continueQueue(of: object, layering)
    }

    private func submitWholeObjectChange(_ first: [ObjectOperation], _ part: RequestPart, _ layering: Layering) {
        let (index, object, _) = locate(of: part)
        // Keep the object, because reads of a missing object would return the parent's data again.
        var steps =
            first + objectOperations(of: requests[index], object).map { $0 == .remove ? .truncate(size: 0) : $0 }
        if case .discard = requests[index].kind { steps.insert(.tryWhenFull, at: 0) }
        submit(steps, on: object, index, .change(part, object: object), layering)
    }

    /// Handles the reply to a change: it is done, or the object must be created first, or another client has just
    /// created it.
    func handleChangeReply(
        _ part: RequestPart, _ object: UInt64, _ reply: OperationReply, _ errno: Int32, _ layering: Layering
    ) {
        layering.endChange(of: object)
        guard reply.isAnswer, !isRemoved else { return handlePartReply(part, reply) }
        switch errno {
        case 0:
            cacheOwnBlocks(.whole, isComplete: false, of: object, layering)
            handlePartReply(part, reply)
        case Errno.noEntry: fetchParent(object, for: part, layering)
        case Errno.exists: applyWholeObjectChange(part, layering)
        default: handlePartReply(part, reply)
        }
    }

    /// Reads the parent's data for an object. Other parts on the object wait.
    private func fetchParent(_ object: UInt64, for part: RequestPart, _ layering: Layering) {
        guard layering.queues[object] == nil else {
            layering.queues[object]?.parts.append(part)
            return
        }
        layering.queues[object, default: Layering.Queue()].isFetching = true
        let overlap = layering.layers[0].overlap
        let displayName = layout.ranges(of: 0..<layout.objectSize, in: object).filter { $0.lowerBound < overlap }
        assembleFromLayers(
            .fill, displayName.map { $0.lowerBound..<min($0.upperBound, overlap) }, from: 1, part, layering)
    }
}
