import KeyValueStore
import Wire

/// Space that is returned to the file system: aligned ranges of free units, 1 MiB each, are punched out of the file.
///
/// A hole has a key, so that a restart does not treat it as usable space. The key is committed first, and the commit
/// point reaches it, so that no replay reads or writes the old content. Then the hole is punched, at a moment when no
/// record is in flight. To use the space again, it is first allocated, durably. Then the units are free, and the record
/// of the first change that uses them, or an earlier one, removes the key.
///
/// Holes are made after a checkpoint, and only from free space that will probably not be used again soon. More space is
/// returned when the file system has none left for the metadata store.
extension ObjectStore {
    /// Chooses free space to return to the file system. Returns false if there is none.
    @discardableResult
    func chooseHoles() -> Bool {
        let chosen = allocator.chooseHoles()
        guard !chosen.isEmpty else { return false }
        log { batch, writer in
            for hole in chosen { writer.put(StoreKeys.hole(hole), .empty) }
            batch.holes.append(contentsOf: chosen)
        }
        return true
    }

    /// Punches holes only while no record is in flight, because the file system blocks writes during a punch.
    func punchHoles() {
        guard allocator.space.nextHoleLSN != nil, !journal.isWriting else { return }
        allocator.punchHoles(coveredBy: journal.durableCommitPoint)
    }

    /// Fills holes synchronously, for a write that cannot proceed without more units. False if none was filled.
    func fillHolesNow() -> Bool {
        do throws(StoreError) {
            let filled = try allocator.fillHolesNow()
            removeKeys(ofHoles: filled)
            return !filled.isEmpty
        } catch {
            stop(error)
            return false
        }
    }

    func removeKeys(ofHoles filled: [UInt32]) {
        guard !filled.isEmpty else { return }
        log { _, writer in
            for hole in filled { writer.remove(StoreKeys.hole(hole)) }
        }
    }

    /// Holes that have been chosen and not punched yet.
    package var unpunchedHoles: Int { allocator.space.unpunchedHoles }
}
