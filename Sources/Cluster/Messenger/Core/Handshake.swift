import Wire

/// How the two ends authenticate in the hello and the welcome.
package enum AuthenticationMethod: UInt8 {
    /// No authentication in these frames. It comes before them (see `AuthHandshake`), or there is none.
    case none = 0
}

/// The initiator's first frame.
package struct Hello: Equatable, WireRecord {
    /// The protocol versions the initiator speaks.
    package var versions: ClosedRange<UInt8>
    /// See `AuthenticationMethod`; a number because newer initiators know more methods.
    package var method: UInt8
    package var identity: Identity
    /// The initiator's id for the session: random, the same for all its connections.
    package var cookie: UInt64
    /// The acceptor's id for the session, from its last welcome; 0 without one.
    package var acceptorCookie: UInt64
    /// The number of this attempt, so that an old hello that arrives late does not take the session from a newer one.
    package var attempt: UInt64
    /// The last sequence number that the initiator has received.
    package var lastReceived: UInt64

    package init(
        versions: ClosedRange<UInt8> = FrameHeader.version...FrameHeader.version, method: AuthenticationMethod,
        identity: Identity, cookie: UInt64, acceptorCookie: UInt64, attempt: UInt64, lastReceived: UInt64
    ) {
        self.versions = versions
        self.method = method.rawValue
        self.identity = identity
        self.cookie = cookie
        self.acceptorCookie = acceptorCookie
        self.attempt = attempt
        self.lastReceived = lastReceived
    }

    package init(fields: inout Fields<Self>) throws(WireError) {
        let version = try fields.versioned("hello", supported: 2) { _ in .skippable(2) }
        let (least, most) = (try fields.next(\.versions.lowerBound), try fields.next(\.versions.upperBound))
        try fields.require(least <= most, "versions \(least) to \(most)")
        versions = least...most
        method = try fields.next(\.method)
        identity = try fields.next(\.identity)
        cookie = try fields.next(\.cookie)
        acceptorCookie = try fields.next(\.acceptorCookie)
        attempt = try fields.next(\.attempt)
        lastReceived = try fields.next(\.lastReceived)
        identity.level = version >= 2 ? FormatLevel(rawValue: try fields.next(\.identity.level.rawValue)) : .oldest
        // Attempts count from 1: a session without an attempt would never be connected or forgotten.
        try fields.require(attempt > 0, "hello with attempt 0")
        try fields.expectEnd()
    }
}

/// The acceptor's reply to a hello that it accepts. The initiator compares `cookie` with the one it knows: if they are
/// equal, the session is resumed; if not, the acceptor has lost it. Neither side has to state which, so they cannot
/// disagree.
package struct Welcome: Equatable, WireRecord {
    package var version: UInt8
    package var identity: Identity
    /// The acceptor's id for the session: random, and new for each new session.
    package var cookie: UInt64
    /// The last sequence number that the acceptor has received.
    package var lastReceived: UInt64

    package init(version: UInt8 = FrameHeader.version, identity: Identity, cookie: UInt64, lastReceived: UInt64) {
        self.version = version
        self.identity = identity
        self.cookie = cookie
        self.lastReceived = lastReceived
    }

    package init(fields: inout Fields<Self>) throws(WireError) {
        let layout = try fields.versioned("welcome", supported: 2) { _ in .skippable(2) }
        version = try fields.next(\.version)
        identity = try fields.next(\.identity)
        cookie = try fields.next(\.cookie)
        lastReceived = try fields.next(\.lastReceived)
        identity.level = layout >= 2 ? FormatLevel(rawValue: try fields.next(\.identity.level.rawValue)) : .oldest
        try fields.expectEnd()
        try fields.require(cookie != 0, "welcome without a session cookie")
    }
}

/// The acceptor's reply to a hello that it refuses: one line.
package enum Refusal {
    package static func encoded(_ reason: String) -> Bytes {
        var text = reason.replacing("\n", with: " ")
        while text.utf8.count > MessengerLimits.reasonBytes { text.removeLast() }
        return Bytes.encoding { $0.writeString(text) }
    }

    /// The whole frame, for a peer that is refused before its hello.
    static func frame(_ reason: String) -> [UInt8] {
        let payload = Payload(encoded(reason))
        let frame = OutgoingFrame(header: FrameHeader(.refusal, payload: payload), payload: payload)
        return [UInt8](unsafeUninitializedCapacity: frame.byteCount) { buffer, count in
            frame.encode(into: UnsafeMutableRawBufferPointer(buffer))
            count = frame.byteCount
        }
    }

    /// The only reason that a peer is given before it is authenticated.
    static let notAdmitted = "not admitted"

    package static func reason(decoding bytes: Bytes) throws(WireError) -> String {
        var reader = ByteReader(bytes)
        let text = try reader.readString(atMost: MessengerLimits.reasonBytes)
        try reader.expectEnd()
        return String(text.map { $0.isNewline ? " " : $0 })
    }
}

extension Identity: WireRecord {
    public init(fields: inout Fields<Self>) throws(WireError) {
        // All zeros means that the cluster is not known yet.
        let unknown = UniqueID(high: 0, low: 0)
        let cluster = try fields.derived(UniqueID.self) { $0.cluster ?? unknown }
        self.cluster = cluster == unknown ? nil : cluster
        entity = try fields.next(\.entity)
        incarnation = try fields.next(\.incarnation)
    }

    /// Why this identity and `peer` cannot communicate; nil when they can.
    package func conflict(with peer: Identity) -> String? {
        guard let local = cluster, let remote = peer.cluster, local != remote else { return nil }
        return
            "\(entity) belongs to cluster \(local), \(peer.entity) to cluster \(remote): check its address and directory"
    }
}
