import Wire

/// The reply of the peer or the witness on whether this site is still the primary of an image.
package enum Vote: Hashable, Sendable {
    case granted
    /// The other site was promoted by force.
    case refused
    case unanswered
}

/// Decides whether a mirrored image may be written.
///
/// With a witness, a vote is a lease that lasts `MirrorTimes.leaseSeconds` from the request. Without one, the first
/// vote is valid until the image's role changes. A state machine without I/O.
struct WritePermit {
    enum Verdict { case allowed, waits, refused }

    private enum State: Equatable {
        case free
        /// Changes are allowed until this time, on the clock `ImageObjects.now`.
        case leased(until: UInt64)
        case refused
    }

    /// The facts in the header that the state depends on.
    private enum Access: Equatable {
        case unrestricted, readOnly
        case primary(image: UniqueID, term: UInt64, isWitnessed: Bool)
    }

    private var state = State.free { didSet { isChecked = state != .free } }
    /// False if writes need no check. Stored, because it is on the hot path.
    private(set) var isChecked = false
    private var access = Access.unrestricted
    private let worker: UInt64?
    /// The vote request in flight.
    private var query: (access: Access, askedAt: UInt64)?
    /// True after the first write. Readers request no votes.
    private var isWanted = false

    /// `header` is nil for a snapshot. `worker` is the job of the mirror that has opened the image, if any.
    init(_ header: ImageHeader?, worker: UInt64?) {
        self.worker = worker
        if let header { _ = apply(header) }
    }

    /// The image and the term that a vote is about; nil if none is needed.
    var term: (image: UniqueID, number: UInt64)? {
        if case .primary(let image, let term, _)? = query?.access { (image, term) } else { nil }
    }

    /// Applies the header. True if the image's write access has changed.
    mutating func apply(_ header: ImageHeader) -> Bool {
        let actor = worker.map(ImageActor.mirrorWorker) ?? .user
        let next: Access =
            if ImagePolicy.refusal(of: .write, by: actor, in: header.states(for: actor)) != nil {
                .readOnly
            } else if let mirror = header.mirror, mirror.role == .primary {
                .primary(image: mirror.globalID, term: mirror.term, isWitnessed: header.isWitnessed)
            } else {
                .unrestricted
            }
        guard next != access else { return false }
        // Once read-only, always read-only: the client's cache may be older than the other site's writes.
        guard access != .readOnly else { return false }
        access = next
        state =
            switch next {
            case .unrestricted: .free
            case .readOnly: .refused
            case .primary: .leased(until: 0)
            }
        return true
    }

    func verdict(now: UInt64) -> Verdict {
        switch state {
        case .free: .allowed
        case .leased(let end): now < end ? .allowed : .waits
        case .refused: .refused
        }
    }

    mutating func requireVotes() { isWanted = true }

    /// Starts a vote request. False if none is needed, or one is in flight.
    mutating func beginVoteRequest(now: UInt64) -> Bool {
        guard isWanted, query == nil, case .leased = state else { return false }
        query = (access, now)
        return true
    }

    /// Handles a vote. False if the role or term has changed since the request, so that a new vote is needed.
    mutating func applyVote(_ vote: Vote) -> Bool {
        guard let (asked, askedAt) = query.take(), asked == access, case .primary(_, _, let isWitnessed) = asked
        else { return false }
        precondition(state != .refused, "a vote would undo the fencing of \(access)")
        switch vote {
        case .granted: state = isWitnessed ? .leased(until: askedAt + MirrorTimes.leaseSeconds * 1_000_000_000) : .free
        case .refused: state = .refused
        case .unanswered: break
        }
        return true
    }
}

/// The timeouts that guarantee that only one site writes.
package enum MirrorTimes {
    /// How long a vote is valid.
    package static let leaseSeconds: UInt64 = 20
    /// How long a forced promotion waits after it has fenced the other site. The margin allows for clock drift.
    package static let fenceSeconds: UInt64 = 30
    /// After a site without a witness was away for this long, it asks the other site before it writes.
    package static let absenceSeconds: UInt64 = 60
    /// How long a voter may take to answer.
    package static let voteSeconds = 3
}
