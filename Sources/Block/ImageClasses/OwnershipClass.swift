import ObjectClass
import Protocol
import Wire

/// The object class `own`, which tracks the blocks of a data object that a clone owns. See `OwnBlocks`.
///
/// A parent's data never changes, so a copy-up may safely arrive late: it skips blocks that the clone already owns.
/// Concurrent writers need no other coordination.
package enum OwnershipClass {
    package static func register(in classes: inout ObjectClasses) {
        classes.register(BlockOwnership.className, "take", changes: true) { context, input throws(ClassFailure) in
            let (range, fillings): (Range<UInt64>, [BlockOwnership.Filling])
            do { (range, fillings) = try BlockOwnership.decodeTakeInput(by: input) } catch {
                throw .errno(Errno.invalid)
            }
            let before = try readOwnedBlocks(context)
            guard !before.isWhole else { return .empty }
            var after = before
            for filling in fillings {
                let end = filling.offset + UInt64(filling.data.count)
                // Blocks that the clone does not own yet have never been written, so zeros can be skipped.
                for run in after.segments(in: filling.offset..<end) where !run.isOwn {
                    let start = Int(run.range.lowerBound - filling.offset)
                    let data = filling.data[start..<start + run.range.count]
                    if !data.isAllZero { try context.perform(.write(offset: run.range.lowerBound, data: data)) }
                }
                after.insert(filling.offset..<end)
            }
            after.insert(range)
            if after != before {
                try context.perform(.setAttribute(name: OwnBlocks.attribute, value: after.attribute))
            }
            return .empty
        }
        classes.register(BlockOwnership.className, "get", changes: false) { context, _ throws(ClassFailure) in
            try context.perform(.assertExists)
            let own = try readOwnedBlocks(context)
            return .encoding { own.encode(into: &$0) }
        }
    }

    private static func readOwnedBlocks(_ context: any ObjectContext) throws(ClassFailure) -> OwnBlocks {
        let stored: Bytes
        do throws(ClassFailure) {
            stored = try context.perform(.getAttribute(name: OwnBlocks.attribute))
        } catch .errno(Errno.noEntry) {
            return .none
        } catch .errno(Errno.noData) {
            return .whole
        }
        do { return try OwnBlocks(attribute: stored) } catch { throw .errno(Errno.inputOutput) }
    }
}
