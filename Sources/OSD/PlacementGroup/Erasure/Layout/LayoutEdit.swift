import Protocol
import Storage
import Wire

/// Translates changes at the client's offsets into operations on overlay slots, and updates the object's layout.
package struct LayoutEdit {
    /// Thrown when an edit changes only part of a coded block. The block must first be read from the shards.
    package struct MissingBlock: Error {
        package var offset: UInt64
    }

    package private(set) var layout: ObjectLayout
    /// The blocks that were written or discarded.
    package private(set) var changedBlocks: [Range<Int>] = []
    private let object: ObjectID
    private let original: ObjectLayout
    /// True if the stored object has the original layout.
    private let isStored: Bool
    /// Coded blocks that were read, by their offsets.
    private let fetched: [UInt64: Bytes]
    private var operations: [Transaction.Operation] = []
    private var freedSlots = BitSet()

    /// A write of this many blocks gets consecutive slots, so that it needs few operations.
    private static var longWrite: Int { 16 }
    /// The maximum number of freed slot ranges that one edit zeroes. Skipping the rest only wastes space, because a
    /// reused slot is overwritten completely.
    private static var zeroedRuns: Int { 256 }
    private var size: Int { ObjectLayout.blockSize }

    package init(_ layout: ObjectLayout, of object: ObjectID, isStored: Bool, fetched: [UInt64: Bytes] = [:]) {
        (self.layout, original, self.object, self.isStored, self.fetched) = (layout, layout, object, isStored, fetched)
    }

    // MARK: Changes by clients

    package mutating func write(_ data: Bytes, at offset: UInt64) throws(MissingBlock) {
        let (start, end) = (Int(offset), Int(offset) + data.count)
        layout.summary.size = max(layout.summary.size, UInt64(end))
        let (whole, parts) = splitAtBlockBoundaries(start..<end)
        for part in parts {
            try writePartialBlock(data[part.lowerBound - start..<part.upperBound - start], at: part.lowerBound)
        }
        guard !whole.isEmpty else { return }
        writeWholeBlocks(data[whole.lowerBound * size - start..<whole.upperBound * size - start], in: whole)
    }

    package mutating func zero(_ range: Range<UInt64>) throws(MissingBlock) {
        let objectEnd = Int(layout.summary.size)
        guard range.lowerBound < objectEnd else { return }
        // The last block has only zeros after the end of the object.
        let end = range.upperBound >= objectEnd ? (objectEnd + size - 1) / size * size : Int(range.upperBound)
        let (whole, parts) = splitAtBlockBoundaries(Int(range.lowerBound)..<end)
        for part in parts {
            let block = part.lowerBound / size
            guard layout.coded.contains(block) || layout.slots.contains(UInt16(block)) else { continue }
            try writePartialBlock(Bytes(repeating: 0, count: part.count), at: part.lowerBound)
        }
        discard(whole)
    }

    package mutating func truncate(to newSize: UInt64) throws(MissingBlock) {
        if newSize < layout.summary.size { try zero(newSize..<layout.summary.size) }
        layout.summary.size = newSize
    }

    /// Splits a byte range into whole blocks and the partial blocks at its ends.
    private func splitAtBlockBoundaries(_ range: Range<Int>) -> (whole: Range<Int>, parts: [Range<Int>]) {
        let (first, end) = ((range.lowerBound + size - 1) / size, range.upperBound / size)
        guard first <= end else { return (0..<0, range.isEmpty ? [] : [range]) }
        return (first..<end, [range.lowerBound..<first * size, end * size..<range.upperBound].filter { !$0.isEmpty })
    }

    /// Writes a part of one block.
    private mutating func writePartialBlock(_ data: Bytes, at offset: Int) throws(MissingBlock) {
        let (block, start) = offset.quotientAndRemainder(dividingBy: size)
        if let slot = layout.slots.firstIndex(of: UInt16(block)) {
            changedBlocks.append(block..<block + 1)
            return operations.append(.write(object, offset: UInt64(slot * size + start), data: data))
        }
        guard let old = layout.coded.contains(block) ? fetched[UInt64(block * size)] : .empty else {
            throw MissingBlock(offset: UInt64(block * size))
        }
        var bytes = old.padded(to: size).array
        bytes.replaceSubrange(start..<start + data.count, with: data.array)
        writeWholeBlocks(Bytes(bytes), in: block..<block + 1)
    }

    /// Writes whole blocks to the overlay.
    mutating func writeWholeBlocks(_ data: Bytes, in blocks: Range<Int>) {
        var slots = layout.slots(of: blocks)
        changedBlocks.append(blocks)
        for block in blocks { removeFromCodedBlocks(block) }
        if blocks.count >= Self.longWrite {
            for case let slot? in slots { free(slot) }
            let first = firstFreeSlots(count: blocks.count)
            slots = blocks.indices.map { block in first.map { $0 + block - blocks.lowerBound } }
        }
        var (run, nextFree) = ((block: 0, slot: 0, count: 0), 0)
        for (index, known) in slots.enumerated() {
            while known == nil, nextFree < layout.slots.count, layout.slots[nextFree] != ObjectLayout.freeSlot {
                nextFree += 1
            }
            let slot = known ?? nextFree
            assign(slot, to: blocks.lowerBound + index)
            if run.count == 0 || slot != run.slot + run.count {
                appendWrite(of: data, run)
                run = (index, slot, 0)
            }
            run.count += 1
        }
        appendWrite(of: data, run)
    }

    private mutating func appendWrite(of data: Bytes, _ run: (block: Int, slot: Int, count: Int)) {
        guard run.count > 0 else { return }
        let part = data[run.block * size..<(run.block + run.count) * size]
        operations.append(.write(object, offset: UInt64(run.slot * size), data: part))
    }

    /// The first of `count` consecutive free slots; nil if they would exceed the maximum object size.
    private func firstFreeSlots(count: Int) -> Int? {
        var first = 0
        for slot in layout.slots.indices where slot - first < count && layout.slots[slot] != ObjectLayout.freeSlot {
            first = slot + 1
        }
        return first + count <= ObjectLayout.maxBlocks ? first : nil
    }

    private mutating func assign(_ slot: Int, to block: Int) {
        while layout.slots.count <= slot { layout.slots.append(ObjectLayout.freeSlot) }
        if layout.slots[slot] == ObjectLayout.freeSlot { layout.summary.overlayBlocks += 1 }
        layout.slots[slot] = UInt16(block)
    }

    private mutating func free(_ slot: Int) {
        layout.slots[slot] = ObjectLayout.freeSlot
        layout.summary.overlayBlocks -= 1
        freedSlots.insert(slot)
    }

    private mutating func removeFromCodedBlocks(_ block: Int) {
        guard layout.coded.remove(block) else { return }
        layout.staleChunks.insert(block * size / layout.summary.chunkSize)
        if layout.coded.isEmpty { releaseBase() }
    }

    private mutating func releaseBase() {
        (layout.summary.base, layout.summary.chunkSize) = (nil, 0)
        (layout.staleChunks, layout.ownStripes) = (BitSet(), BitSet())
    }

    /// Turns blocks into holes.
    package mutating func discard(_ blocks: Range<Int>) {
        changedBlocks.append(blocks)
        for case let slot? in layout.slots(of: blocks) { free(slot) }
        for block in blocks { removeFromCodedBlocks(block) }
    }

    // MARK: New bases

    /// Switches the layout to a new base that was stored according to `plan`.
    ///
    /// - Parameters:
    ///   - encoded: the blocks of the plan's stripes that had data.
    ///   - rewritten: blocks that clients may have changed since. They stay as they are.
    package mutating func adopt(_ base: BaseID, _ plan: EncodingPlan, encoded: [Int], rewritten: BitSet = BitSet()) {
        if plan.source == nil { releaseBase() }
        (layout.summary.base, layout.summary.chunkSize) = (base, plan.chunkSize)
        if layout.newestClone != plan.newestClone {
            (layout.newestClone, layout.ownStripes) = (plan.newestClone, BitSet())
        }
        for stripe in plan.stripes {
            layout.ownStripes.insert(stripe)
            for chunk in plan.chunks(of: stripe) { layout.staleChunks.remove(chunk) }
        }
        for block in encoded {
            if !rewritten.contains(block) || layout.coded.contains(block) {
                layout.coded.insert(block)
            } else {
                layout.staleChunks.insert(block * size / plan.chunkSize)
            }
        }
        for slot in layout.slots.indices where layout.coded.contains(Int(layout.slots[slot])) { free(slot) }
        if layout.coded.isEmpty { releaseBase() }
    }

    /// Marks this edit as a fold. Clients keep seeing `clientVersion` instead of the fold's version.
    mutating func recordFoldVersion(_ version: Version, behind clientVersion: Version) {
        (layout.summary.foldVersion, layout.summary.clientVersion) = (version, clientVersion)
    }

    // MARK: The result

    /// The operations on the stored object, including those that store the layout.
    package mutating func finish() -> [Transaction.Operation] {
        let longest = layout.slots.count
        while layout.slots.last == ObjectLayout.freeSlot { layout.slots.removeLast() }
        var runs: [Range<Int>] = []
        for slot in freedSlots.members where slot < layout.slots.count && layout.slots[slot] == ObjectLayout.freeSlot {
            runs.append((runs.last?.upperBound == slot ? runs.removeLast().lowerBound : slot)..<slot + 1)
        }
        for run in runs.prefix(Self.zeroedRuns) {
            operations.append(.zero(object, offset: UInt64(run.lowerBound * size), length: UInt64(run.count * size)))
        }
        if layout.slots.count < longest {
            operations.append(.truncate(object, size: UInt64(layout.slots.count * size)))
        }
        guard layout != original || !isStored else { return operations.isEmpty ? [.touch(object)] : operations }
        let (first, rest) = layout.encoded
        operations.append(.setAttribute(object, name: ObjectLayout.attribute, value: first))
        if let rest {
            operations.append(.setAttribute(object, name: ObjectLayout.continuation, value: rest))
        } else if original.slots.count > ObjectLayout.maxBlocks / 2 {
            operations.append(.removeAttribute(object, name: ObjectLayout.continuation))
        }
        return operations
    }
}

extension Bytes {
    /// These bytes, followed by zeros up to `length`.
    func padded(to length: Int) -> Bytes {
        guard count < length else { return self }
        return Bytes(count: length) { buffer in
            buffer.initializeMemory(as: UInt8.self, repeating: 0)
            withUnsafeBytes { buffer.copyMemory(from: $0) }
        }
    }
}
