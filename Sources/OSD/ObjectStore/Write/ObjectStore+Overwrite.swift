import KeyValueStore
import Storage
import Wire

extension ObjectStore {
    /// A fast path for `submit` that writes the same journal record. It skips the checks that such a small change
    /// cannot fail, and looks up the object once.
    public func submit(_ change: Overwrite, token: UInt64) {
        // An overwrite touches two units at most.
        guard !allocator.space.isFull, allocator.space.units.free >= 2 else {
            return submit(change.transaction, token: token)
        }
        submit(token: token) { () throws(StoreError) in
            isOverwritingUnits = false
            let batch = journal.currentOrNewBatch(nextObject: nextObject)
            let object = try findOrCreate(change.object)
            try write(object, offset: change.offset, data: change.data, to: batch)
            if let other = change.otherAttribute { try counter.setAttribute(other.name, of: object, to: other.value) }
            try counter.setAttribute(change.attribute.name, of: object, to: change.attribute.value)
            keyEditor.setPGKey(change.logEntry, of: change.group, &keyWriter)
            return batch
        }
    }
}
