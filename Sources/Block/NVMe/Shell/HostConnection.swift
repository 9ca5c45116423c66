import NBD
import SecureTransport

/// What a connection takes along to another event loop. `@unchecked Sendable`, because only one loop uses it at a time.
struct HostConnection: @unchecked Sendable {
    let id: ConnectionID
    let peer: String
    let requiresTLS: Bool
    /// The port that discovery lists for this server, if that is not the connection's own.
    let listedPort: UInt16?
    let queue: QueuePair
    var session: TLSSession?
    var credential: HostCredential?

    /// Checks that the connection may speak for `host`, as far as that needs no keys.
    func checkHost(_ host: String) throws(OpenFailure) {
        if let credential, credential.host != host {
            throw OpenFailure(.refused, "it has the key of \(credential.host), but connects as \(host)")
        }
        if credential == nil, requiresTLS {
            throw OpenFailure(.needsEncryption, "this address requires TLS: give \(host) a key, and connect with --tls")
        }
    }

    /// Asks the directory for a new controller. Nil for a discovery controller.
    func admit(_ request: ConnectRequest, by directory: any SubsystemDirectory) async throws(OpenFailure) -> Admission?
    {
        guard credential.isValid(among: try await directory.keys(of: request.host)) else {
            throw credential == nil
                ? OpenFailure(.refused, "\(request.host) has a key: connect with --tls")
                : OpenFailure(.unavailable, "the key of \(request.host) has just changed")
        }
        return request.isForDiscovery
            ? nil : try await directory.open(request.subsystem, for: request.host, id: request.hostID, peer: peer)
    }
}
