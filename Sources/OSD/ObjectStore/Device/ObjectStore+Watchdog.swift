/// Finds disks that hang: their operations neither end nor fail. This happens when the host of a virtual disk stalls,
/// when a path queues requests, or when a command is lost.
///
/// The store checks whether the device makes progress with the oldest work of each kind. Work that is only queued does
/// not count. Neither does the metadata store's work on its own thread: a compaction may take minutes.
extension ObjectStore {
    /// Describes the operation on which the device has made no progress for too long; nil if the device works or has
    /// failed. Call this once a second. Seconds are counted by calls, not by the clock, so time during which the
    /// process was stopped or the machine slept does not count.
    public func checkForHungOperation() -> String? {
        guard stopReason == nil else { return nil }
        if let work = deviceTracker.tickAndFindStalledWork(deviceWork) {
            return "a \(work.name) operation has not completed for \(work.timeoutSeconds) s"
        }
        // A retried read still counts as hanging. Otherwise the OSD would come back for a few seconds, and then hang on
        // the same sector again.
        return reader.isRetryingHungRead ? "a read that hung is being retried" : nil
    }

    /// The oldest I/O in flight, for each kind of operation.
    private var deviceWork: [DeviceWork] {
        var works: [DeviceWork] = []
        if let write = journal.oldestWrite { works.append(write) }
        if let read = reader.oldestRead { works.append(read) }
        if let read = workingSet.loads.oldestRead { works.append(read) }
        if let round = writeback.deviceWork { works.append(round) }
        if let write = journal.preparingWrite { works.append(write) }
        switch checkpoint {
        case .writingCommitPoint, .writingSuperblock:
            works.append(DeviceWork(kind: .superblock, number: superblock.generation))
        case .flushingDevice: works.append(DeviceWork(kind: .flush, number: superblock.generation))
        case .idle, .writingBack, .flushingKeys: break
        }
        return works
    }
}

/// An outstanding piece of device work, and its progress.
struct DeviceWork: Equatable {
    var kind: TagKind
    /// Distinguishes this work from the next of its kind.
    var number: UInt64
    /// The number of operations still outstanding.
    var left = 1

    var name: String {
        switch kind {
        case .writeback: "write-back"
        case .prepare: "journal"
        case .load: "read"
        default: "\(kind)"
        }
    }

    /// The maximum seconds without progress.
    var timeoutSeconds: Int { kind == .flush ? StoreLimits.flushTimeoutSeconds : StoreLimits.operationTimeoutSeconds }
}

/// How long the device has made no progress with its work.
struct DeviceTracker {
    private var works: [(work: DeviceWork, seconds: Int)] = []
    /// Seconds counted so far.
    private(set) var seconds = 0

    /// Takes the current work of the device, one second after the last call. Returns work without progress for too
    /// long.
    mutating func tickAndFindStalledWork(_ now: [DeviceWork]) -> DeviceWork? {
        seconds += 1
        let before = works
        works = now.map { work in
            let known = before.first { $0.work == work }
            return (work: work, seconds: known.map { $0.seconds + 1 } ?? 0)
        }
        return works.first { $0.seconds >= $0.work.timeoutSeconds }?.work
    }
}
