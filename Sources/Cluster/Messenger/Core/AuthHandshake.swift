import Authentication
import SecureTransport
import Wire

/// Which frames are encrypted once the two ends have authenticated. Both directions are treated alike.
public enum Encryption: String, Sendable, CaseIterable {
    case always
    /// All frames except those between processes on one host, which cannot be intercepted.
    case betweenHosts = "between-hosts"
    /// No frames; for private networks. Both ends have to choose this.
    case never

    func isNeeded(onSameHost isSameHost: Bool) -> Bool {
        switch self {
        case .always: true
        case .betweenHosts: !isSameHost
        case .never: false
        }
    }
}

/// The beginning of a connection, before its first frame. Either the two ends authenticate inside TLS, whose first byte
/// differs from that of a frame, or the initiator sends frames at once. A state machine without I/O; its output for the
/// peer is in `takeOutput`.
package final class AuthHandshake {
    package enum Outcome {
        /// More bytes from the peer are needed.
        case pending
        /// Frames follow, through the TLS session if there is one. The last `unread` bytes of the input belong to them.
        case done(AuthenticatedPeer?, TLSSession?, unread: Int)
        case failed(Interruption)
    }

    /// Whether frames are encrypted is negotiated within the handshake, so that a man in the middle cannot influence
    /// it.
    private enum FrameFormat: String { case encrypted = "nacre", plain = "nacre-plain" }

    private static let handshakeRecord: UInt8 = 22
    /// The first byte of a frame. A peer without keys answers a TLS handshake with a plain frame.
    private static let frame = UInt8(truncatingIfNeeded: FrameHeader.magic)

    private enum Role {
        case initiator(Credential, Service, address: String)
        case acceptor((any Authenticator)?)
    }

    private let role: Role
    private let isEncrypted: Bool
    private var session: TLSSession?
    private var admission: Admission?
    private var peerLabel = ""
    private var hasStarted = false
    private var refusalFrame: [UInt8] = []

    /// Authenticates to a peer of that service.
    package init(
        showing credential: Credential, to service: Service, at address: String, encrypted: Bool
    ) throws(TLSError) {
        role = .initiator(credential, service, address: address)
        isEncrypted = encrypted
        let formats = encrypted ? [FrameFormat.encrypted] : [.plain, .encrypted]
        session = try TLSSession(initiator: .initiator, showing: credential, protocols: formats.map(\.rawValue))
    }

    /// Waits for an initiator. Without an authenticator, no initiator can authenticate.
    package init(admittedBy authenticator: (any Authenticator)?, encrypted: Bool) {
        role = .acceptor(authenticator)
        isEncrypted = encrypted
    }

    /// True for an acceptor that has received nothing yet.
    var awaitsFirstByte: Bool { if case .acceptor = role { !hasStarted } else { false } }

    /// Takes bytes from the peer.
    package func receive(_ bytes: UnsafeRawBufferPointer) -> Outcome {
        guard let first = bytes.first else { return .pending }
        if !hasStarted {
            hasStarted = true
            switch role {
            case .initiator(_, _, let address):
                guard first != Self.frame else {
                    return .failed(
                        .handshakeRefused(
                            "\(address) has no keys: enable authentication there, or connect without a key"))
                }
            case .acceptor(let authenticator):
                guard first == Self.handshakeRecord else { return .done(nil, nil, unread: bytes.count) }
                guard let authenticator else {
                    refusalFrame = Refusal.frame("no authentication here")
                    return .failed(.handshakeRefused("it wants to authenticate, and this end has no keys"))
                }
                do throws(TLSError) { try startAcceptorSession(authenticator) } catch {
                    return .failed(.unreachable("\(error)"))
                }
            }
        }
        guard let session else { preconditionFailure("bytes after the proof") }
        do throws(TLSError) {
            guard let unread = try session.receiveHandshake(bytes) else { return .pending }
            let isPlain = session.agreedProtocol == FrameFormat.plain.rawValue
            guard isPlain || session.agreedProtocol == FrameFormat.encrypted.rawValue else {
                return .failed(.violation("no frame format was agreed"))
            }
            return .done(admission?.peer, isPlain ? nil : session, unread: unread)
        } catch {
            return .failed(interruption(error))
        }
    }

    private func startAcceptorSession(_ authenticator: any Authenticator) throws(TLSError) {
        session = try TLSSession(
            acceptor: .acceptor,
            admit: { [unowned self] label in
                admission = authenticator.admission(for: label)
                peerLabel = Self.printableLabel(label)
                return admission?.secret
            },
            choose: { [isEncrypted] offered in
                offered.firstIndex {
                    $0 == FrameFormat.encrypted.rawValue || !isEncrypted && $0 == FrameFormat.plain.rawValue
                }
            })
    }

    /// Passes the output for the peer to `body`. There may be output even after a failure.
    package func takeOutput(_ body: (UnsafeRawBufferPointer) -> Void) {
        if !refusalFrame.isEmpty { refusalFrame.withUnsafeBytes(body) }
        refusalFrame = []
        session?.takeOutput(body)
    }

    /// Why the handshake failed: for an acceptor's log, or for an initiator's user.
    private func interruption(_ error: TLSError) -> Interruption {
        switch (role, error.reason) {
        case (.acceptor, .unproven):
            .handshakeRefused(peerLabel.isEmpty ? "it presents no key" : "\(peerLabel): \(error)")
        case (.initiator(let credential, .monitor, let address), .refused):
            .handshakeRefused(
                "\(address) does not admit \(Self.printableLabel(credential.label)): it has another key there, or none: "
                    + "see nacre auth get-or-create, or let the host join again if it was removed")
        case (.initiator(_, .osd, let address), .refused):
            // This is not final: a new ticket may be accepted.
            .unreachable("\(address) does not accept the ticket")
        case (.initiator(_, _, let address), .unproven):
            .handshakeRefused("\(address) cannot authenticate as a member of the cluster")
        case (_, .broken), (.acceptor, .refused): .violation("\(error)")
        }
    }

    /// A label in readable form: a ticket's bytes mean nothing to people.
    private static func printableLabel(_ label: Bytes) -> String {
        let isName = label.count <= 255 && label.array.allSatisfy { (0x21...0x7e).contains($0) }
        return isName ? String(label) : "a ticket"
    }
}
