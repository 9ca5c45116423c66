/// Bad sectors that the device hangs in.
///
/// A disk may try to read a bad sector for half a minute and do nothing else. It hangs, and the cluster continues
/// without its OSD. When the read fails at last, no client is waiting for it any more. So the copy is not repaired, and
/// the next read of it would take the OSD out again.
///
/// So after the device has hung in something and refused it twice, the store does not ask for it again until it is
/// overwritten. The next read fails at once, and has the copy repaired. A single time is not enough: the connection to
/// the disk may have hung, and there may be no other copy. Such a connection works again, or fails at once.
extension ObjectStore {
    /// Notes that the device has refused a read. This counts only if it took as long as a hanging one.
    func noteRefusal(of read: ReadOperation) {
        guard deviceWatch.seconds - read.begun >= StoreLimits.longestOperation else { return }
        // The bad block may be one whose content is elsewhere, and which the read only spanned.
        refusals.noteHang()
        read.refusals += 1
        read.refused = Set(read.expected.map { $0.place })
    }

    /// Throws if the device would hang in the read again.
    func checkRefused(_ read: ReadOperation, _ object: CachedObject) throws(StoreError) {
        guard read.refusals > 1 || !refusals.isEmpty else { return }
        let wanted = places(wantedBy: read, in: object)
        // While the object has these places, no other object can have got them in the meantime.
        if read.refusals > 1, read.refused.isSubset(of: wanted) { refusals.add(read.refused) }
        guard refusals.contain(wanted) else { return }
        counters.corruptBlocks += 1
        throw .corrupt(
            read.object, block: read.offset / UInt64(StoreLimits.blockSize),
            "the device cannot read it, and hung when it tried")
    }

    /// The final locations of the blocks that the device would be asked for.
    private func places(wantedBy read: ReadOperation, in object: CachedObject) -> Set<UInt64> {
        let blockSize = UInt64(StoreLimits.blockSize)
        var places: Set<UInt64> = []
        for block in Int(read.offset / blockSize)...Int((read.end - 1) / blockSize) {
            let within = block % StoreLimits.blocksPerUnit
            guard let unit = object.unit(block / StoreLimits.blocksPerUnit), unit.has(within) else { continue }
            let place = home(of: within, in: unit)
            if !read.isCached || cache?.find(place) == nil { places.insert(place) }
        }
        return places
    }

    /// The place is overwritten or freed: what was read there, or could not be read, no longer matters.
    func forgetRead(at place: UInt64) {
        cache?.forget(place)
        refusals.forget(place)
        loads.forget(place)
    }
}
