import Protocol
import RADOS
import Wire

/// The data path of a clone: parts of requests on objects where the parent may show through.
///
/// - A block that the image does not have is its parent's, see `OwnBlocks`. A write to a part of such a block also
///   brings the rest of the block, in the same request. Parents are snapshots and never change, so it does not matter
///   how old this data is. The OSD ignores it if the block has become the image's own in the meantime.
/// - Parts on one object are done in the order in which they arrived here. If one is still reading the parent, the
///   parts behind it wait.
/// - Blocks that are known to be the image's own are written and read as in a plain image.
extension Image {
    /// The request index, object and object range of a part.
    func locate(of part: RequestPart) -> (index: Int, object: UInt64, range: Range<UInt64>) {
        let index = Int(part.slot)
        let object = requests[index].firstObject + UInt64(part.number)
        let (start, length) = range(of: requests[index], in: object)
        return (index, object, start..<start + length)
    }

    /// Handles a part of a request, after the earlier parts on its object.
    func submitThroughLayers(_ part: RequestPart, _ layering: Layering) {
        let (index, object, _) = locate(of: part)
        // A query neither delays other parts nor waits for them.
        if !requests[index].isMap, layering.queues[object] != nil {
            layering.queues[object]?.parts.append(part)
        } else {
            beginClonePart(part, layering)
        }
    }

    private func beginClonePart(_ part: RequestPart, _ layering: Layering) {
        let (index, object, range) = locate(of: part)
        switch requests[index].kind {
        case .map(let query, _):
            let hasDepth = query == .depth
            assembleFromLayers(
                .extents(hasDepth: hasDepth), layout.ranges(of: range, in: object), from: 0, part, layering)
        case .read:
            guard layout.position(of: range.lowerBound, in: object) < layering.layers[0].overlap,
                !layering.owns(range, object)
            else { return submit(part, index, object) }
            if let layer = soleLayer(of: range, in: object, layering) {
                return submitRead(range, object, of: layer, part, layering)
            }
            assembleFromLayers(.read, layout.ranges(of: range, in: object), from: 0, part, layering)
        case .write, .discard, .provision:
            // The image may have been removed or rolled back while this part was waiting.
            guard !isRemoved else { return fail(part, Errno.noEntry) }
            guard layout.position(of: 0, in: object) < layering.marked else { return submit(part, index, object) }
            let isWhole = range.count == layout.objectSize
            if case .discard = requests[index].kind, isWhole {
                // Copy up the parent's data for the snapshots before this change hides it.
                if layering.hasWholeObjects, !scopeOfChange(index).context.snaps.isEmpty {
                    return applyWholeObjectChange(part, layering)
                }
                // Keep the object, because reads of a missing object would return the parent's data again.
                let steps: [ObjectOperation] = [
                    .tryWhenFull, .create(exclusive: false), .truncate(size: 0),
                    .removeAttribute(name: OwnBlocks.attribute),
                ]
                return submit(steps, on: object, index, .take(part, object: object, range: nil), layering)
            }
            guard !layering.owns(range, object) else { return submit(part, index, object) }
            if layering.hasWholeObjects { return applyWholeObjectChange(part, layering) }
            let edges = partialEdgeBlocks(of: range, in: object, layering)
            guard !edges.isEmpty else { return writeAndMarkOwned(part, [], layering) }
            layering.queues[object, default: Layering.Queue()].isFetching = true
            assembleFromLayers(.fill, edges, from: 1, part, layering)
        }
    }

    /// Fails a part with `errno`.
    func fail(_ part: RequestPart, _ errno: Int32) {
        recordFailure(Int(part.slot), errno)
        handlePartReply(part, OperationReply(number: 1, outcome: .done(errno: 0)))
    }

    // MARK: Writing

    /// The partly covered blocks at both ends of a range, if they may still come from the parent. The result is in
    /// image offsets.
    private func partialEdgeBlocks(of range: Range<UInt64>, in object: UInt64, _ layering: Layering) -> [Range<UInt64>]
    {
        let block = OwnBlocks.block
        let overlap = layering.layers[0].overlap
        var starts: [UInt64] = []
        if range.lowerBound % block != 0 { starts.append(range.lowerBound / block * block) }
        let last = range.upperBound / block * block
        if range.upperBound % block != 0, layout.position(of: range.upperBound, in: object) < overlap,
            starts.last != last
        {
            starts.append(last)
        }
        var edges: [Range<UInt64>] = []
        for start in starts where !layering.owns(start..<start + block, object) {
            let position = layout.position(of: start, in: object)
            guard position < overlap else { continue }
            let edge = position..<min(position + block, overlap)
            if let before = edges.last, before.upperBound == edge.lowerBound {
                edges[edges.count - 1] = before.lowerBound..<edge.upperBound
            } else {
                edges.append(edge)
            }
        }
        return edges
    }

    /// Writes a part, and marks its blocks as owned by the clone.
    private func writeAndMarkOwned(_ part: RequestPart, _ fillings: [BlockOwnership.Filling], _ layering: Layering) {
        let (index, object, range) = locate(of: part)
        var steps = [BlockOwnership.take(range, filling: fillings)] + objectOperations(of: requests[index], object)
        if case .discard = requests[index].kind { steps.insert(.tryWhenFull, at: 0) }
        submit(steps, on: object, index, .take(part, object: object, range: range), layering)
    }

    /// Submits a change that marks blocks of an object as owned by the clone.
    func submit(
        _ steps: [ObjectOperation], on object: UInt64, _ index: Int, _ change: Layering.PendingQuery,
        _ layering: Layering,
        in scope: SnapshotScope? = nil
    ) {
        let token = PartToken.layer(query: layering.registerPending(change, on: object))
        objects.submit(
            usesReserve ? steps + ObjectOperation.usingReserve : steps,
            on: ImageNaming.dataObject(prefix: prefix, number: object), scope: scope ?? scopeOfChange(index),
            token: token.packed, isUrgent: false)
    }

    /// Continues a write once the parent blocks that it waited for have arrived.
    private func continueWriteWithParentData(_ gathering: Layering.ReadAssembly, _ layering: Layering) {
        let object = locate(of: gathering.part).object
        let isUsable = gathering.errno == 0 && !isRemoved
        if isUsable, layering.hasWholeObjects, copyUp(gathering.pieces, for: gathering.part, layering) { return }
        layering.queues[object]?.isFetching = false
        if gathering.errno != 0 || isRemoved {
            fail(gathering.part, gathering.errno != 0 ? gathering.errno : Errno.noEntry)
        } else if layering.hasWholeObjects {
            applyWholeObjectChange(gathering.part, parentData: gathering.pieces, layering)
        } else {
            let fillings = gathering.ranges.compactMap { range -> BlockOwnership.Filling? in
                let data = LayerPieces.join(gathering.pieces, in: range)
                return data.isAllZero ? nil : .init(offset: layout.locate(of: range.lowerBound).offset, data: data)
            }
            writeAndMarkOwned(gathering.part, fillings, layering)
        }
        continueQueue(of: object, layering)
    }

    /// Resumes the parts queued on an object. Stops at the first part that must read from the parent.
    func continueQueue(of object: UInt64, _ layering: Layering) {
        while let queue = layering.queues[object], !queue.isFetching {
            guard !queue.parts.isEmpty, let next = layering.queues[object]?.parts.removeFirst() else {
                layering.queues[object] = nil
                return
            }
            beginClonePart(next, layering)
        }
    }

    // MARK: Looking through the layers

    /// Assembles the content of these ranges of the image, searching from a layer downwards.
    func assembleFromLayers(
        _ purpose: Layering.ReadAssembly.Purpose, _ ranges: [Range<UInt64>], from layer: Int, _ part: RequestPart,
        _ layering: Layering
    ) {
        var gathering = Layering.ReadAssembly(purpose: purpose, part: part, ranges: ranges)
        // Replies may arrive before all queries are sent.
        gathering.outstanding = 1
        let number = layering.assemblies.add(gathering)
        queryLayer(for: ranges, in: layer, number, layering)
        completeIfDone(number, layering)
    }

    /// Queries a layer for ranges of the image. Ranges that are close together in one object share a query.
    private func queryLayer(for ranges: [Range<UInt64>], in layer: Int, _ number: Int, _ layering: Layering) {
        guard layer < layering.layers.count else { return }
        let layout = layering.layers[layer].layout
        var close: [Range<UInt64>] = []
        var (object, end) = (UInt64(0), UInt64(0))
        for part in layout.splitByObject(ranges) {
            let start = layout.locate(of: part.range.lowerBound).offset
            if !close.isEmpty, part.object != object || start - end > ImageLimits.readThrough {
                queryLayer(in: object, for: close, layer, number, layering)
                close = []
            }
            close.append(part.range)
            (object, end) = (part.object, start + UInt64(part.range.count))
        }
        if !close.isEmpty { queryLayer(in: object, for: close, layer, number, layering) }
    }

    private func queryLayer(
        in object: UInt64, for ranges: [Range<UInt64>], _ layer: Int, _ number: Int, _ layering: Layering
    ) {
        var (ranges, needsOwnBlocks) = (ranges, layering.layers[layer].overlap > 0)
        if needsOwnBlocks, case .extents = layering.assemblies[number].purpose {
            // The OSD must be queried anyway for the ranges that have data.
        } else if needsOwnBlocks, let known = completeCachedBlocks(layer, object, layering) {
            let (own, others) = splitByOwnership(
                ranges, object, known, layering.layers[layer].layout, layering.layers[layer].overlap)
            queryLayer(for: others, in: layer + 1, number, layering)
            guard !own.isEmpty else { return }
            (ranges, needsOwnBlocks) = (own, false)
        }
        layering.assemblies[number].outstanding += 1
        let layerQuery = LayerQuery(
            gathering: number, layer: layer, object: object, ranges: ranges, needsOwnBlocks: needsOwnBlocks,
            overlap: layering.layers[layer].overlap, cacheGeneration: layering.cacheGeneration)
        if let query = layering.registerPending(layerQuery) { sendLayerQuery(query, layerQuery, layering) }
    }

    /// The blocks that an object of a layer owns, if the cache has the complete set.
    func completeCachedBlocks(_ layer: Int, _ object: UInt64, _ layering: Layering) -> OwnBlocks? {
        if layer == 0 {
            checkForOtherWriters(layering)
            guard mayRemember, !layering.isChanging(object) else { return nil }
        }
        guard let known = layering.layers[layer].known[object], known.isComplete else { return nil }
        return known.own
    }

    /// Splits ranges into the parts that an object owns, and the parts that the next layer may have.
    private func splitByOwnership(
        _ ranges: [Range<UInt64>], _ object: UInt64, _ own: OwnBlocks, _ layout: ImageLayout, _ overlap: UInt64
    ) -> (own: [Range<UInt64>], others: [Range<UInt64>]) {
        var result: (own: [Range<UInt64>], others: [Range<UInt64>]) = ([], [])
        for range in ranges {
            let start = layout.locate(of: range.lowerBound).offset
            for run in own.segments(in: start..<start + UInt64(range.count)) {
                let from = range.lowerBound + (run.range.lowerBound - start)
                let part = from..<from + UInt64(run.range.count)
                if run.isOwn {
                    result.own.append(part)
                } else if part.lowerBound < overlap {
                    result.others.append(part.lowerBound..<min(part.upperBound, overlap))
                }
            }
        }
        return result
    }

    private func sendLayerQuery(_ query: Int, _ layerQuery: LayerQuery, _ layering: Layering) {
        let layer = layering.layers[layerQuery.layer]
        let span = layer.layout.span(of: layerQuery.ranges)
        var steps: [ObjectOperation] = layerQuery.needsOwnBlocks ? [BlockOwnership.get] : []
        if case .extents = layering.assemblies[layerQuery.gathering].purpose {
            if !layerQuery.needsOwnBlocks { steps.append(.assertExists) }
            steps.append(ObjectExtents.get(offset: span.lowerBound, length: UInt64(span.count)))
        } else {
            steps.append(.read(offset: span.lowerBound, length: UInt32(span.count)))
        }
        submit(steps, on: layerQuery.object, of: layer, layerQuery.layer, .layer(query: query))
    }

    /// Submits a request to an object of a layer. Layer 0 is the image itself.
    func submit(
        _ steps: [ObjectOperation], on object: UInt64, of layer: Layering.Layer, _ number: Int, _ token: PartToken
    ) {
        let name = ImageNaming.dataObject(prefix: layer.prefix, number: object)
        if let scope = layer.scope {
            objects.submit(steps, on: name, ofLayer: number - 1, scope: scope, token: token.packed)
        } else {
            objects.submit(steps, on: name, scope: scope, token: token.packed, isUrgent: false)
        }
    }

    // MARK: Replies

    /// Handles the reply to a request to one of the layers.
    func handleLayerReply(_ reply: OperationReply, _ query: Int) {
        guard let layering, case .done(let errno) = reply.outcome else {
            preconditionFailure("nobody waits for the reply to query \(query)")
        }
        switch layering.takePendingQuery(query) {
        case .take(let part, let object, let range):
            layering.endChange(of: object)
            // Cache the blocks as owned only after a success. After a failure, ownership is unknown. A partial write
            // that wrongly assumed ownership would hide the parent's data in the rest of the block.
            if errno == 0, reply.isAnswer {
                var own = OwnBlocks.none
                if let range { own.insert(range) } else { own = .whole }
                cacheOwnBlocks(own, isComplete: false, of: object, layering)
            }
            handlePartReply(part, reply)
        case .change(let part, let object): handleChangeReply(part, object, reply, errno, layering)
        case .copyUp(let part, let object): handleCopyUpReply(part, object, reply, errno, layering)
        case .layer(let layerQuery):
            if let (next, waiting) = layering.endQuery() { sendLayerQuery(next, waiting, layering) }
            do throws(WireError) {
                try addLayerResult(reply, errno, to: layerQuery, layering)
            } catch {
                layering.assemblies[layerQuery.gathering].errno = Errno.inputOutput
            }
            completeIfDone(layerQuery.gathering, layering)
        }
    }

    /// Handles a part that was sent directly to a layer whose snapshot has been removed. A read is retried through all
    /// layers.
    func retryThroughAllLayers(_ part: RequestPart, _ reply: OperationReply, _ layering: Layering) {
        let (index, object, range) = locate(of: part)
        guard requests[index].kind.isRead else { return handlePartReply(part, reply) }
        layering.invalidateAllBlockCaches()
        assembleFromLayers(.read, layout.ranges(of: range, in: object), from: 0, part, layering)
    }

    /// Adds a layer's reply to the result, and queries the next layer for the ranges that this layer does not own.
    private func addLayerResult(
        _ reply: OperationReply, _ errno: Int32, to layerQuery: LayerQuery, _ layering: Layering
    ) throws(WireError) {
        guard reply.isAnswer || errno == Errno.blocklisted else { throw WireError("the pool is gone") }
        if errno == Errno.stale, layerQuery.layer > 0, layering.layers[layerQuery.layer - 1].mayLoseParent {
            // A snapshot is removed only when no clone needs it, so the layer above has all its data by now.
            layering.layers[layerQuery.layer - 1].overlap = 0
            layering.invalidateAllBlockCaches()
            return self.queryLayer(for: layerQuery.ranges, in: layerQuery.layer - 1, layerQuery.gathering, layering)
        }
        var own = OwnBlocks.whole
        if layerQuery.needsOwnBlocks, errno == 0 || errno == Errno.noEntry {
            own = errno == 0 ? try BlockOwnership.decode(reply.outputs.first ?? .empty) : .none
            if layerQuery.layer > 0 {
                layering.cacheOwnBlocks(own, isComplete: true, layerQuery.layer, layerQuery.object)
            } else {
                cacheOwnBlocks(
                    own, isComplete: mayRemember && layerQuery.cacheGeneration == layering.cacheGeneration,
                    of: layerQuery.object,
                    layering)
            }
        }
        let found = splitByOwnership(
            layerQuery.ranges, layerQuery.object, own, layering.layers[layerQuery.layer].layout, layerQuery.overlap)
        if errno == 0 {
            try addLayerResult(reply.outputs.last ?? .empty, found.own, to: layerQuery, layering)
        } else if errno != Errno.noEntry {
            layering.assemblies[layerQuery.gathering].errno = errno
        }
        self.queryLayer(for: found.others, in: layerQuery.layer + 1, layerQuery.gathering, layering)
    }

    /// Adds an object's data within some ranges to the result.
    private func addLayerResult(
        _ output: Bytes, _ own: [Range<UInt64>], to layerQuery: LayerQuery, _ layering: Layering
    ) throws(WireError) {
        let (number, layer, layout) = (layerQuery.gathering, layerQuery.layer, layering.layers[layerQuery.layer].layout)
        switch layering.assemblies[number].purpose {
        case .read, .fill:
            let start = layout.span(of: layerQuery.ranges).lowerBound
            for range in own {
                let place = Int(layout.locate(of: range.lowerBound).offset - start)
                let (from, to) = (min(place, output.count), min(place + range.count, output.count))
                if from < to { layering.assemblies[number].pieces.append((range.lowerBound, output[from..<to])) }
            }
        case .extents(let hasDepth):
            let depth = hasDepth ? UInt32(layer + 1) : 1
            if hasDepth, layering.layers[layer].overlap > 0 {
                // Owned blocks count even if they are all zeros, because they hide the next layer's data.
                layering.assemblies[number].extents += own.map { DepthExtent(range: $0, depth: depth) }
                return
            }
            for extent in try ObjectExtents.decode(output) {
                for range in own {
                    let start = layout.locate(of: range.lowerBound).offset
                    let both = (start..<start + UInt64(range.count)).clamped(to: extent)
                    guard !both.isEmpty else { continue }
                    let from = range.lowerBound + (both.lowerBound - start)
                    layering.assemblies[number].extents.append(
                        .init(range: from..<from + UInt64(both.count), depth: depth))
                }
            }
        }
    }

    /// Completes an assembly once all its replies have arrived.
    private func completeIfDone(_ number: Int, _ layering: Layering) {
        layering.assemblies[number].outstanding -= 1
        guard layering.assemblies[number].outstanding == 0 else { return }
        let gathering = layering.assemblies.remove(number)
        if case .fill = gathering.purpose { return continueWriteWithParentData(gathering, layering) }
        var reply = OperationReply(number: 1, outcome: .done(errno: gathering.errno))
        if gathering.errno == 0 {
            let range = locate(of: gathering.part).range
            switch gathering.purpose {
            case .read, .fill:
                if gathering.pieces.isEmpty { reply.outcome = .done(errno: Errno.noEntry) }
                let pieces = gathering.pieces.map { (offset: layout.locate(of: $0.offset).offset, data: $0.data) }
                reply.outputs = [LayerPieces.join(pieces, in: range, isShort: true)]
            case .extents:
                // Bytes that are contiguous in the image are also contiguous in its object.
                let extents = gathering.extents.map { extent in
                    let start = layout.locate(of: extent.range.lowerBound).offset
                    return DepthExtent(range: start..<start + UInt64(extent.range.count), depth: extent.depth)
                }
                reply.outputs = [DepthExtent.encode(extents)]
            }
        }
        handlePartReply(gathering.part, reply)
    }
}
