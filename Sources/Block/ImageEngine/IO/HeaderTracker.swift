import Protocol
import RADOS
import Wire

/// The state that an open image derives from its header: its watch, changes that other clients announce, who may write,
/// whether the image is held, and whether it was moved.
///
/// Only this type changes that state. It calls nothing outside: its results determine what the image does next.
struct HeaderTracker {
    private(set) var watch = Watch()
    /// True if the last renewal of the watch has failed for lack of rights.
    var isWatchRefused = false
    private(set) var headerReads = HeaderReads()
    private(set) var hold = ImageHold()
    /// Whether this client may change the image. A blocklisted client has lost it, unless it needs no ownership.
    private(set) var ownership: Ownership {
        didSet { mayChange = isWritable && ownership.mayChange }
    }
    /// Whether a change may start now, computed in advance because every change needs it.
    private(set) var mayChange: Bool
    /// Set if the session is one of a host's paths. A path is the owner only while the header names it as the active one.
    private(set) var path: PathTracker?
    /// False for a snapshot.
    private let isWritable: Bool
    /// The client instance that is known to own the image; nil for none. It is ours while we are the owner.
    private(set) var knownOwner: UInt64?
    /// False if other clients may change the image, even if it has an owner.
    private(set) var hasExclusiveLock: Bool
    /// True while the image is being migrated. Only the holder can then end a hold.
    private(set) var isBeingMoved: Bool
    /// Set once another image has replaced this one.
    private(set) var handover: Handover?
    /// The snapshot ids of the images that this one has replaced. In this image, the same ids may mean other snapshots.
    private var formerSnapshots: Set<SnapID> = []
    private var lostRanges: LostRanges?

    /// Starts from the header of an image that is being opened. Initially, writes need no ownership.
    init(_ header: ImageHeader, client: UInt64, isWritable: Bool) {
        ownership = Ownership(ImageOwner(client: client, name: "", seat: ""), isFree: true)
        self.isWritable = isWritable
        mayChange = isWritable
        knownOwner = header.knownOwner
        hasExclusiveLock = header.hasExclusiveLock
        (isBeingMoved, lostRanges) = (header.move != nil, header.lostRanges)
    }

    /// `outdatedRequests` are the image's requests in flight from earlier generations.
    func checkInvariants(outdatedRequests: Int) {
        let state = ownership.state
        assert(mayChange == (isWritable && ownership.mayChange) && (isWritable || state == .free))
        assert(!watch.isBlocklisted || state == .lost || state == .free, "a blocklisted session is \(state)")
        assert(state != .owner || knownOwner == ownership.ownEntry.client, "the header names another owner")
        assert(state != .owner || path?.isActive != false, "a path owns the image, but is not the active one")
        assert(headerReads.lastAppliedRead <= headerReads.startedCount)
        assert(headerReads.outdatedRequests == outdatedRequests, "notifications wait for the wrong requests")
    }

    // MARK: The watch

    /// The state of the watch on the header.
    struct Watch {
        /// The watch is being renewed and the header read. Only one renewal runs at a time, so that replies are applied
        /// in order.
        fileprivate(set) var isRenewing = false
        /// The header's version at the latest read; zero if it must be read again.
        fileprivate var seen = Version.zero
        /// When the current renewal and the last successful one started, on the clock `ImageObjects.now`.
        fileprivate var renewalStartedAt: UInt64 = 0
        fileprivate(set) var lastRenewalTime: UInt64 = 0
        /// Another renewal was requested in the meantime.
        fileprivate(set) var needsAnotherRenewal = false
        fileprivate(set) var isClosing = false
        /// The urgent unwatch request was refused, so a normal one is queued.
        fileprivate var isUnwatchQueued = false
        /// The header does not exist any more, or says that the image is being removed or rolled back.
        fileprivate(set) var isRemoved = false
        /// This client instance is blocklisted.
        fileprivate(set) var isBlocklisted = false
        /// When the client of the image lost its last connection, in seconds since 1970; 0 if it disconnected cleanly.
        fileprivate(set) var leftAt: UInt64 = 0
        /// The connection was closed on purpose, so that the image is not kept for the client.
        fileprivate(set) var wasDropped = false
        /// How many times a header guard has failed during the close.
        fileprivate(set) var refusals = 0
    }

    /// Starts a renewal that does not read the header. False if the header must be read, too, or no renewal may start.
    mutating func beginRenewal(now: UInt64) -> Bool {
        guard !watch.isClosing, !watch.isRemoved, !watch.isRenewing, watch.seen != .zero else { return false }
        watch.isRenewing = true
        watch.renewalStartedAt = now
        return true
    }

    /// Ends a renewal that found the header at `version`. False if that differs from the version last read.
    mutating func endRenewal(at version: Version?) -> Bool {
        assert(watch.isRenewing, "a reply to no renewal")
        guard version == watch.seen else { return false }
        watch.isRenewing = false
        watch.lastRenewalTime = watch.renewalStartedAt
        return true
    }

    /// Starts a renewal that also reads the header. Returns false if no renewal can start now. If a renewal is already
    /// in progress, a second renewal is scheduled to follow it.
    mutating func beginReading(now: UInt64) -> Bool {
        guard !watch.isClosing, !watch.isRemoved else { return false }
        watch.needsAnotherRenewal = watch.isRenewing
        guard !watch.isRenewing else { return false }
        watch.isRenewing = true
        watch.renewalStartedAt = now
        headerReads.startedCount += 1
        return true
    }

    /// Ends a header read. If it failed, the next read must fetch everything, even if the header is unchanged.
    mutating func endReading() {
        assert(watch.isRenewing, "a reply to no renewal")
        watch.isRenewing = false
        watch.seen = .zero
    }

    /// Requests another header read, because the output of the last one was lost.
    mutating func requestAnotherRead() { watch.needsAnotherRenewal = true }

    /// Records the header version that was read and now applies.
    mutating func recordHeaderRead(at version: Version) {
        watch.seen = version
        watch.lastRenewalTime = watch.renewalStartedAt
    }

    /// Starts closing the image. Returns true if the watch can be removed now. Otherwise, the running renewal must
    /// finish first, because a resent renewal would recreate the watch.
    mutating func beginClosing(leftAt: UInt64, wasDropped: Bool) -> Bool {
        guard !watch.isClosing else { return false }
        (watch.leftAt, watch.wasDropped) = (leftAt, wasDropped)
        watch.isClosing = true
        return !watch.isRenewing
    }

    /// Handles a refused urgent unwatch request. True if a normal one must be sent.
    mutating func retryUnwatchLater() -> Bool {
        defer { watch.isUnwatchQueued = true }
        return !watch.isUnwatchQueued
    }

    /// Handles a header guard that failed during the close. True if the close must be retried with other steps.
    mutating func handleFailedGuard() -> Bool {
        guard watch.refusals < 2 else { return false }
        watch.refusals += 1
        return true
    }

    /// Marks the image as removed. False if that was already known.
    mutating func markRemoved() -> Bool {
        defer { watch.isRemoved = true }
        return !watch.isRemoved
    }

    /// Marks this client instance as blocklisted. False if that was already known.
    mutating func markBlocklisted() -> Bool {
        guard !watch.isBlocklisted else { return false }
        watch.isBlocklisted = true
        ownership.markBlocklisted()
        return true
    }

    // MARK: Changes of the header

    /// The state of header reads, and the notifications that are not acknowledged yet.
    struct HeaderReads {
        /// Counts the header changes that make requests in flight outdated.
        fileprivate(set) var generation: UInt32 = 0
        /// The number of requests in flight from earlier generations.
        fileprivate var outdatedRequests = 0
        /// The number of header reads started, including one in progress.
        fileprivate(set) var startedCount: UInt64 = 0
        /// The number of the latest read whose result was applied. At most `startedCount`.
        fileprivate var lastAppliedRead: UInt64 = 0
        /// Unacknowledged notifications, each with the number of the first header read after it.
        fileprivate var notices: [(number: UInt64, readNumber: UInt64)] = []
    }

    /// Records a notification that the header has changed. False if no action is needed.
    mutating func recordChangeNotice(notification number: UInt64) -> Bool {
        guard !watch.isClosing, !headerReads.notices.contains(where: { $0.number == number }) else { return false }
        headerReads.notices.append((number, headerReads.startedCount + 1))
        return true
    }

    /// Records that the result of the latest read is applied.
    mutating func markReadApplied() { headerReads.lastAppliedRead = headerReads.startedCount }

    /// Starts a new generation. Requests in progress still use the old header state.
    mutating func startNewGeneration(_ outstanding: Int) {
        headerReads.generation &+= 1
        headerReads.outdatedRequests = outstanding
    }

    /// Records the end of a request from an earlier generation.
    mutating func outdatedRequestEnded() {
        precondition(headerReads.outdatedRequests > 0, "more requests ended than there were")
        headerReads.outdatedRequests -= 1
    }

    /// Removes and returns the notifications that can be acknowledged now.
    mutating func takeNotices() -> [UInt64] {
        guard headerReads.outdatedRequests == 0, !headerReads.notices.isEmpty else { return [] }
        let lastAppliedRead = watch.isRemoved ? .max : headerReads.lastAppliedRead
        let due = headerReads.notices.filter { $0.readNumber <= lastAppliedRead }
        headerReads.notices.removeAll { $0.readNumber <= lastAppliedRead }
        return due.map(\.number)
    }

    // MARK: Holds

    /// Applies the hold from the header. `holder` is nil if the image is not held. `before` is the snapshot scope
    /// without the snapshots taken under this hold. Returns false if nothing has changed.
    mutating func apply(hold holder: Bytes?, before: SnapshotScope?) -> Bool {
        guard holder != hold.holder, holder != hold.ended || holder == nil else { return false }
        hold.holder = holder
        if holder != nil { (hold.generation, hold.before) = (headerReads.generation, before) }
        return true
    }

    /// Ends a hold that has timed out, even if the header still has it. False if it has already ended.
    mutating func endHold(by holder: Bytes) -> Bool {
        guard hold.holder == holder else { return false }
        hold.ended = holder
        hold.holder = nil
        return true
    }

    // MARK: Ownership

    /// Sets the rule that decides whether the image may be changed.
    mutating func setOwnership(by rule: Ownership) { ownership = rule }

    /// Decides how to handle a change that is not allowed to start immediately.
    mutating func requestChange() -> Ownership.Verdict { ownership.requestChange() }

    /// Records a successful takeover, which the next header read must confirm.
    mutating func takeoverSucceeded() { ownership.takeoverSucceeded(nextRead: headerReads.startedCount + 1) }

    /// Records a failed takeover: another client owns the image, or an error occurred.
    mutating func takeoverFailed(_ owner: ImageOwner?) { ownership.takeoverFailed(owner) }

    /// Records that this client is permanently barred from writing.
    mutating func takeoverForbidden() { ownership.takeoverForbidden() }

    /// Applies the owner and the lock feature from the current header.
    mutating func applyOwner(in header: ImageHeader) -> Ownership.Change? {
        (knownOwner, hasExclusiveLock) = (header.knownOwner, header.hasExclusiveLock)
        ownership.apply(hasLock: hasExclusiveLock)
        let owner = path?.isActive == false ? nil : header.owner(for: ownership.attachment)
        let change = ownership.headerWasRead(headerReads.lastAppliedRead, owner)
        guard path?.isAttached == true, change?.isLoss == true else { return change }
        ownership.forgetLoss()
        ownership.apply(hasLock: hasExclusiveLock)
        return .switchedPath
    }

    /// Releases the image. The next change takes it over again.
    mutating func releaseOwnership() { ownership.release() }

    // MARK: Paths

    mutating func setPath(_ path: PathTracker) { self.path = path }

    mutating func applyPaths(in header: ImageHeader, now: UInt64) { path?.apply(header, now: now) }

    /// The errno for a change that needs a takeover, if this is a path that must not begin one now.
    mutating func pathRefusal(now: UInt64) -> Int32? { ownership.state == .none ? path?.beginTakeover(now: now) : nil }

    mutating func takeoverWasInterrupted(now: UInt64) { path?.takeoverWasInterrupted(now: now) }

    // MARK: Moves

    mutating func apply(isBeingMoved: Bool, lostRanges: LostRanges?) {
        (self.isBeingMoved, self.lostRanges) = (isBeingMoved, lostRanges)
    }

    /// The first part of a range that counts as changed since a snapshot, whatever its objects say: they were given up,
    /// or the snapshot's id is ambiguous.
    func uncertainRange(since snapshot: SnapID, in range: Range<UInt64>) -> Range<UInt64>? {
        formerSnapshots.contains(snapshot)
            ? range : lostRanges?.changed(since: snapshot).intersection(RangeSet(range)).ranges.first
    }

    /// Records the snapshot ids of this image, which has been migrated.
    mutating func addFormerSnapshots(_ snapshots: some Sequence<SnapID>) { formerSnapshots.formUnion(snapshots) }

    /// Records that another image replaces this one: the one at `place`, or this one under a new client instance.
    mutating func beginHandover(to place: ImagePlace?) {
        assert(handover == nil, "an image is replaced twice")
        handover = Handover(to: place)
    }

    /// True while a blocklisted session is trying to reopen the image as a new client instance.
    var isReopening: Bool { handover.map { $0.to == nil } ?? false }

    /// Records that reopening has failed.
    mutating func cancelReopening() { handover = nil }

    /// Records that the new image cannot be used.
    mutating func failHandover(_ errno: Int32) { handover?.errno = errno }

    /// Inherits the state of the replaced image. `header` is that of the new one.
    mutating func inheritState(_ old: HeaderTracker, header: ImageHeader) -> Ownership.Change? {
        formerSnapshots = old.formerSnapshots
        // Another path may have claimed the old image after its header was copied. So a path takes over again.
        guard path == nil else { return nil }
        return ownership.inherit(from: old.ownership, owner: header.owner(for: ownership.attachment))
    }
}

/// A period in which an image starts no changes, so that snapshots of several images show the same moment. Reads
/// continue, except on an image that is being migrated: another client may already write to the new image.
struct ImageHold {
    /// Who holds the image; nil when it is not held.
    fileprivate(set) var holder: Bytes?
    /// Requests of this generation and later ones are delayed. Earlier requests are completed.
    fileprivate var generation: UInt32 = 0
    /// The snapshot scope of requests from before the hold. Their changes all belong in the snapshots that the hold is
    /// for.
    fileprivate(set) var before: SnapshotScope?
    /// The holder of a hold that has timed out.
    fileprivate var ended: Bytes?

    /// True while requests of this generation are delayed.
    func delays(_ generation: UInt32) -> Bool {
        // Generation numbers wrap around.
        holder != nil && generation &- self.generation < 1 << 31
    }
}

/// The state of an open image that is being replaced.
struct Handover {
    /// The destination of a migration; nil if the same image is opened again, by another client instance.
    let to: ImagePlace?
    /// Why the new image cannot be used; 0 unless that is known.
    fileprivate(set) var errno: Int32 = 0
}
