import Wire

/// How the two ends authenticate in the hello and the welcome.
package enum AuthenticationMethod: UInt8 {
    /// No authentication in these frames. It comes before them (see `AuthHandshake`), or there is none.
    case none = 0
}

/// The initiator's first frame.
package struct Hello: Equatable {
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

    package func encoded() -> Bytes {
        Bytes.encoding { writer in
            writer.versioned(2) { w in
                w.writeU8(versions.lowerBound)
                w.writeU8(versions.upperBound)
                w.writeU8(method)
                identity.encode(into: &w)
                w.writeU64(cookie)
                w.writeU64(acceptorCookie)
                w.writeU64(attempt)
                w.writeU64(lastReceived)
                w.writeU8(identity.level.rawValue)
            }
        }
    }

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

    package init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("hello", supported: 2) { r, version throws(WireError) in
            let least = try r.readU8()
            let most = try r.readU8()
            guard least <= most else { throw WireError("versions \(least) to \(most)") }
            let method = try r.readU8()
            var hello = Hello(
                versions: least...most, method: .none, identity: try Identity(from: &r), cookie: try r.readU64(),
                acceptorCookie: try r.readU64(), attempt: try r.readU64(), lastReceived: try r.readU64())
            hello.method = method
            hello.identity.level = version >= 2 ? FormatLevel(rawValue: try r.readU8()) : .oldest
            // Attempts count from 1: a session without an attempt would never be connected or forgotten.
            guard hello.attempt > 0 else { throw WireError("hello with attempt 0") }
            return hello
        }
        try reader.expectEnd()
    }
}

/// The acceptor's reply to a hello that it accepts. The initiator compares `cookie` with the one it knows: if they are
/// equal, the session is resumed; if not, the acceptor has lost it. Neither side has to state which, so they cannot
/// disagree.
package struct Welcome: Equatable {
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

    package func encoded() -> Bytes {
        Bytes.encoding { writer in
            writer.versioned(2) { w in
                w.writeU8(version)
                identity.encode(into: &w)
                w.writeU64(cookie)
                w.writeU64(lastReceived)
                w.writeU8(identity.level.rawValue)
            }
        }
    }

    package init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("welcome", supported: 2) { r, version throws(WireError) in
            var welcome = Welcome(
                version: try r.readU8(), identity: try Identity(from: &r), cookie: try r.readU64(),
                lastReceived: try r.readU64())
            welcome.identity.level = version >= 2 ? FormatLevel(rawValue: try r.readU8()) : .oldest
            return welcome
        }
        try reader.expectEnd()
        guard cookie != 0 else { throw WireError("welcome without a session cookie") }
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

extension Identity {
    package init(from reader: inout ByteReader) throws(WireError) {
        let cluster = try UniqueID(from: &reader)
        self.init(
            cluster: cluster == UniqueID(high: 0, low: 0) ? nil : cluster, entity: try Entity(from: &reader),
            incarnation: try reader.readU64())
    }

    package func encode(into writer: inout ByteWriter) {
        // All zeros means that the cluster is not known yet.
        (cluster ?? UniqueID(high: 0, low: 0)).encode(into: &writer)
        entity.encode(into: &writer)
        writer.writeU64(incarnation)
    }

    /// Why this identity and `peer` cannot communicate; nil when they can.
    package func conflict(with peer: Identity) -> String? {
        guard let local = cluster, let remote = peer.cluster, local != remote else { return nil }
        return
            "\(entity) belongs to cluster \(local), \(peer.entity) to cluster \(remote): check its address and directory"
    }
}
