import Storage

/// Clients' reads of bad blocks that only an OSD that is down may still have.
///
/// Such a read waits instead of failing. It begins again when that OSD has returned or is declared lost, or when the
/// primary's copy has been repaired.
struct StalledReads {
    private struct Read {
        let number: UInt32
        let version: ObjectID
        /// When a holder was last seen down, in milliseconds.
        let lastDown: UInt64
    }

    /// Whether a version's bad blocks may still arrive.
    enum Outlook {
        case holderIsDown
        /// A holder is up, but has not reported its copy. It never does if it has none.
        case holderIsSilent
        case nothingToAwait
    }

    /// The milliseconds that a returning OSD has to report its copy.
    private static let reportTimeout: UInt64 = 10_000

    private var reads: [Read] = []

    mutating func add(_ number: UInt32, of version: ObjectID, now: UInt64) {
        reads.append(Read(number: number, version: version, lastDown: now))
    }

    /// Removes and returns the reads that must begin again, newest first: each goes to the front of its queue.
    mutating func takeRestartable(now: UInt64, outlook: (ObjectID) -> Outlook) -> [UInt32] {
        var restartable: [UInt32] = []
        reads = reads.compactMap { read in
            switch outlook(read.version) {
            case .holderIsDown: return Read(number: read.number, version: read.version, lastDown: now)
            case .holderIsSilent where now - read.lastDown < Self.reportTimeout: return read
            case .holderIsSilent, .nothingToAwait:
                restartable.append(read.number)
                return nil
            }
        }
        return restartable.reversed()
    }
}
