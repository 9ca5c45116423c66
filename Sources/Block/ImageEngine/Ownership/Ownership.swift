import Protocol

/// When one session may change an image. `OwnershipRecords` has the rule for all sessions, and its invariants.
///
/// Opening and reading need no ownership. The first change starts a takeover (`Takeover`), and changes wait until that
/// is done. A client that finds another owner in the header stops changing the image. This is permanent, because the
/// caches of its own clients are outdated by then.
///
/// A state machine without I/O. Only header reads decide, and these are sequential. So a client that has acknowledged
/// the notification of a takeover has seen the new owner.
package struct Ownership {
    package enum State: Equatable {
        /// No permission is needed, because something else ensures that the image has one user.
        case free
        /// No change has been requested yet.
        case none
        case taking
        /// The takeover has succeeded. The image is ours once header read number `readNumber`, or a later one, confirms that.
        case confirming(readNumber: UInt64)
        case owner
        /// Another client owns the image. This client must not take it over until the header records a different owner.
        case refused(by: ImageOwner)
        /// This client has lost the image.
        case lost

        func mayBecome(_ next: State) -> Bool {
            switch (self, next) {
            case (.free, _): false
            case (_, .lost), (.none, .taking), (.taking, .confirming), (.taking, .refused), (.confirming, .owner): true
            case (.taking, .none), (.owner, .none), (.refused, .none), (.lost, .none): true
            default: false
            }
        }
    }

    /// What happens to a change that is not allowed immediately.
    package enum Verdict: Equatable {
        /// The change waits. The first waiting change starts the takeover.
        case waits(begins: Bool)
        case fails
    }

    /// An event for the user.
    package enum Change: Equatable {
        /// Waiting changes continue.
        case isOwn
        /// The image was ours, and now has this owner; nil when a command took it away.
        case lost(to: ImageOwner?)
        /// This session is no longer its host's active path, but may take over again.
        case switchedPath

        var isLoss: Bool { self != .isOwn }
    }

    /// It changes only as `State.mayBecome` allows, unless it is inherited.
    package private(set) var state: State
    /// The header's entry while the image is ours. It does not change from the start of a takeover until the release.
    package private(set) var ownEntry: ImageOwner
    /// Our owner entry if the image has `exclusive-lock`. Without that feature, all clients share the image.
    private let exclusiveEntry: ImageOwner

    /// The number of the attachment under which this client writes.
    package let attachment: UInt64?
    /// Something else ensures that no other client changes the image.
    private let isSoleWriter: Bool

    package init(_ ownEntry: ImageOwner, attachment: UInt64? = nil, isFree: Bool = false, isSoleWriter: Bool = false) {
        (self.attachment, self.isSoleWriter) = (attachment, isSoleWriter)
        (self.ownEntry, exclusiveEntry) = (ownEntry, ownEntry)
        state = isFree ? .free : .none
    }

    /// True when changes need no permission.
    package var mayChange: Bool { state == .free || state == .owner }
    /// True when no other client changes the image.
    package var isOnlyWriter: Bool { isSoleWriter || (state == .owner && !ownEntry.isShared) }
    /// True if the header might record this session as the owner.
    package var mayBeRecordedOwner: Bool { isTakingOver || state == .owner }

    /// True while changes wait.
    var isTakingOver: Bool {
        switch state {
        case .confirming, .taking: true
        case .free, .none, .owner, .refused, .lost: false
        }
    }

    /// True when the image was lost, or refused.
    package var wasRefused: Bool {
        switch state {
        case .refused, .lost: true
        case .free, .none, .taking, .confirming, .owner: false
        }
    }

    /// Records whether the image has `exclusive-lock`, which decides how the next takeover is done.
    package mutating func apply(hasLock: Bool) {
        if state == .none { ownEntry = hasLock ? exclusiveEntry : .shared }
    }

    /// Gives up ownership while the image stays open.
    package mutating func release() { if state == .owner { become(.none) } }

    /// Allows another takeover after a loss. That is safe for a path, because its host has one cache for all paths.
    mutating func forgetLoss() { if state == .lost { become(.none) } }

    /// Decides what happens to a change that arrives while `mayChange` is false.
    package mutating func requestChange() -> Verdict {
        switch state {
        case .free, .owner: preconditionFailure("a change asks for a permission that it has")
        case .none:
            become(.taking)
            return .waits(begins: true)
        case .taking, .confirming: return .waits(begins: false)
        case .refused, .lost: return .fails
        }
    }

    /// The takeover has succeeded. `readNumber` is the next read of the header that has not started yet.
    package mutating func takeoverSucceeded(nextRead readNumber: UInt64) {
        if state == .taking { become(.confirming(readNumber: readNumber)) }
    }

    /// Handles a failed takeover. If `owner` is set, that client owns the image. Otherwise, an error occurred, and the
    /// next change tries again.
    package mutating func takeoverFailed(_ owner: ImageOwner?) {
        if state == .taking { become(owner.map { .refused(by: $0) } ?? .none) }
    }

    /// Records that the takeover found this client permanently barred from writing.
    package mutating func takeoverForbidden() { if state == .taking { become(.lost) } }

    /// Handles header read number `readNumber`, which found `owner`.
    package mutating func headerWasRead(_ readNumber: UInt64, _ owner: ImageOwner?) -> Change? {
        switch state {
        case .free, .none, .taking, .lost: return nil
        case .refused(let other):
            if owner != other { become(.none) }
            return nil
        case .confirming(let first) where readNumber < first: return nil
        case .owner where owner == ownEntry: return nil
        case .confirming where owner == ownEntry:
            become(.owner)
            return .isOwn
        case .confirming, .owner:
            become(.lost)
            return .lost(to: owner)
        }
    }

    /// Carries ownership over to a migration's destination or to a reopened image, whose header names `owner`. A takeover
    /// that was in progress starts again.
    package mutating func inherit(from old: Ownership, owner: ImageOwner?) -> Change? {
        switch old.state {
        case .free, .lost: state = old.state
        case .none, .taking, .confirming: state = .none
        case .refused(let other): state = owner == other ? old.state : .none
        case .owner:
            ownEntry = old.ownEntry.isShared ? .shared : exclusiveEntry
            state = owner == ownEntry ? .owner : .lost
            return state == .lost ? .lost(to: owner) : nil
        }
        return nil
    }

    /// This session is blocklisted.
    package mutating func markBlocklisted() { if state != .free { become(.lost) } }

    private mutating func become(_ next: State) {
        assert(state.mayBecome(next), "ownership goes from \(state) to \(next)")
        state = next
    }
}
