import KeyValueStore
import Wire

/// Space that is returned to the file system: aligned ranges of free units, 1 MiB each, are punched out of the file.
///
/// Each hole has a key, so that a restart does not treat it as usable space. A hole is punched only after the commit
/// point covers its key, so replay never accesses the old content. To reuse a hole, the store first allocates its space
/// durably. Then it removes the key, at the latest in the first record that uses the space.
///
/// Holes are made after a checkpoint and in quiet seconds, and only from free space that will probably not be used again soon. More space is
/// returned when the file system has none left for the metadata store.
extension ObjectStore {
    /// Chooses free space to return to the file system. Returns false if there is none.
    @discardableResult
    func chooseAndLogHoles(keeping spare: UInt64 = 0) -> Bool {
        let selected = allocator.chooseHoles(keeping: spare)
        guard !selected.isEmpty else { return false }
        logKeyChanges { batch, writer in
            for hole in selected { writer.put(StoreKeys.hole(hole), .empty) }
            batch.holes.append(contentsOf: selected)
        }
        return true
    }

    /// Makes the next holes, without a checkpoint.
    func returnFreeSpace() {
        guard checkpoint == .idle, stopReason == nil else { return }
        // Holes wait for the commit point, and there may be no later record to advance it.
        let isWaiting = allocator.space.nextHoleLSN.map { $0 > journal.durableCommitPoint }
        if isWaiting ?? chooseAndLogHoles(keeping: StoreLimits.minIdleSpareBytes) {
            requestCommitPoint()
        }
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
        logKeyChanges { _, writer in
            for hole in filled { writer.remove(StoreKeys.hole(hole)) }
        }
    }

    /// Holes that have been chosen and not punched yet.
    package var unpunchedHoles: Int { allocator.space.unpunchedHoles }
}
