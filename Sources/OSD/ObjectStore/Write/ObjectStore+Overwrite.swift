import KeyValueStore
import Storage
import Wire

extension ObjectStore {
    /// Like `submit` with the overwrite's transaction, and with the same record in the journal. It skips the checks that
    /// so small a change cannot fail, and looks up its object once.
    public func submit(_ change: Overwrite, token: UInt64) {
        // An overwrite touches two units at most.
        guard !space.isFull, space.units.free >= 2 else { return submit(change.transaction, token: token) }
        submit(token: token) { () throws(StoreError) in
            isOverwritingUnits = false
            let batch = journal.openBatch(nextObject: nextObject)
            let object = try existing(change.object)
            try write(object, offset: change.offset, data: change.data, to: batch)
            if let other = change.otherAttribute { object.record?.set(other.name, other.value) }
            object.record?.set(change.attribute.name, change.attribute.value)
            set(change.logEntry, of: change.group, &keyWriter)
            return batch
        }
    }
}
