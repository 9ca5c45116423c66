import Protocol
import RADOS
import Storage
import Wire

/// How one of a host's paths becomes the only one that writes.
///
/// A host that gives a path up repeats its writes on another at once. The originals may still arrive, so a write is no
/// evidence that its path is in use.
///
/// 1. The header names this session as the active path of its attachment.
/// 2. The attachment's other writers are notified once. They answer when their writes have ended, or are fenced.
/// 3. The host confirms that it still uses this path. If it gives the path up later, its next path must take over
///    first, which ends our writes. That is true only after step 2.
///
/// `Ownership` then reads the header once more, as after any takeover.
///
/// A state machine without I/O: `Step` says what to do next, and the methods take the result.
struct PathTakeover {
    enum Step {
        /// Send a request on the header, then call `answered`.
        case request([ObjectOperation])
        /// List the image's sessions, then call `listed`.
        case listSessions
        /// Make every PG refuse these sessions, and remove their records. Then call `proceed`.
        case fence([OpenHandle])
        /// Wait, then call `proceed`.
        case pause(milliseconds: Int)
        /// Ask the host for its confirmation, then call `hostAnswered`.
        case askHost
        case end(Takeover.End)
    }

    private enum Phase { case reading, claiming, notifying, checking, marking }

    let claimant: Claimant
    private let record: OpenHandleRecord
    private let isCloneByBlocks: Bool
    /// True while readers may cache which blocks the clone owns. Only the first takeover has to wait for them.
    private var awaitsReaders = false
    private var phase = Phase.reading
    /// The keys of the sessions that have seen our claim. Our own is always among them, so we never fence ourselves.
    private var aware: Set<Bytes>
    /// The other sessions, as they were last listed.
    private var unaware: [OpenHandle] = []

    init(_ claimant: Claimant, cookie: UInt64, peers: [String], _ header: ImageHeader) {
        var claimant = claimant
        claimant.path = cookie
        self.claimant = claimant
        record = OpenHandleRecord(client: cookie, mayHaveWritten: true, peers: peers, attachment: claimant.attachment)
        isCloneByBlocks = !header.hasWholeObjects
        aware = [ImageNaming.openHandleKey(cookie)]
    }

    /// Starts, or starts again after a step has timed out.
    mutating func begin() -> Step {
        (phase, aware) = (.reading, [ImageNaming.openHandleKey(record.client)])
        return readRecords
    }

    mutating func answered(errno: Int32, _ outputs: [Bytes]) -> Step {
        if errno == Errno.canceled, phase == .marking { return .listSessions }
        if errno == Errno.canceled { return phase == .claiming ? begin() : .end(.failed(errno: Errno.noEntry)) }
        guard errno == 0 else { return .end(.failed(errno: errno)) }
        do throws(WireError) {
            switch phase {
            case .reading: return claim(try OwnershipRecords(decoding: outputs))
            case .claiming: return notify()
            case .notifying:
                let answers = try NotifyResult(decoding: outputs.first ?? .empty).answers
                for answer in answers where answer.payload == ImageNaming.headerChanged {
                    aware.insert(ImageNaming.openHandleKey(answer.cookie))
                }
                return .listSessions
            case .checking: return check(try OwnershipRecords(decoding: outputs))
            case .marking: return .askHost
            }
        } catch {
            return .end(.failed(errno: Errno.inputOutput))
        }
    }

    mutating func listed(_ sessions: [OpenHandle]) -> Step {
        assert(phase == .notifying || phase == .marking, "sessions are listed before they were notified")
        assert(aware.contains(ImageNaming.openHandleKey(record.client)))
        (phase, unaware) = (.checking, sessions.filter { !aware.contains($0.key) })
        return readRecords
    }

    mutating func proceed() -> Step {
        assert(phase == .checking, "a path skips the reply while \(phase)")
        return awaitsReaders ? notify() : .askHost
    }

    func hostAnswered(isConfirmed: Bool) -> Step {
        assert(phase == .marking || phase == .checking && !awaitsReaders, "the host was asked while others may write")
        return .end(isConfirmed ? .taken : .interrupted)
    }

    private var readRecords: Step { .request(OwnershipRecords.readOperations(for: claimant.entry.seat)) }

    private mutating func claim(_ records: OwnershipRecords) -> Step {
        guard records.verdict(on: claimant) == .admitted else { return .end(.barred(nil)) }
        phase = .claiming
        let entry = KeyValue(ImageNaming.openHandleKey(record.client), record.encoded)
        return .request(records.claim(for: claimant, handleRecord: entry))
    }

    private mutating func notify() -> Step {
        phase = .notifying
        let time = ImageLimits.pathNoticeMilliseconds
        return .request([.notify(payload: ImageNaming.headerChanged, timeoutMilliseconds: time)])
    }

    /// Gives way to a later claim, whose session must not be fenced.
    private mutating func check(_ records: OwnershipRecords) -> Step {
        guard claimant.attachment.flatMap({ records.activePaths[$0] }) == record.client else {
            return .end(.interrupted)
        }
        awaitsReaders = isCloneByBlocks && !records.activePaths.areKnownToReaders
        // Writers of other attachments share the image, or were stopped when their attachments were removed.
        let writers = unaware.filter { $0.mayHaveWritten && $0.record.attachment == claimant.attachment }
        guard writers.isEmpty else { return .fence(writers) }
        guard awaitsReaders else { return .askHost }
        if unaware.contains(where: mayUseCache) { return .pause(milliseconds: ImageLimits.noticePauseMilliseconds) }
        phase = .marking
        return .request(records.updatePaths { $0.areKnownToReaders = true })
    }

    /// Paths cache nothing, and their records name their attachments from the start.
    private func mayUseCache(_ session: OpenHandle) -> Bool {
        guard session.record.attachment == nil, let watcher = session.watcher else { return false }
        return !watcher.isOfCeph && !claimant.hasEnded(watcher.name)
    }
}

extension Takeover.End {
    /// Another path has claimed the image meanwhile, or the host has not confirmed ours.
    static var interrupted: Self { .failed(errno: PathTracker.retryErrno) }
}
