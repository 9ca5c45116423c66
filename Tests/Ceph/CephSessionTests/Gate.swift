import Authentication
import CephSession
import CephWire
import Wire

/// A authenticator that admits the clients on its list, and optionally unauthenticated ones.
final class Gate: CephMonitorAuthenticator {
    var admitsUnauthenticated = true
    /// Keyed by entity name or ticket.
    var known: [Bytes: Admission] = [:]
    private var last: UInt64 = 4000

    func newNumber() -> UInt64 {
        last += 1
        return last
    }

    func admission(for label: Bytes) -> Admission? { known[label] }
    func admission(ofEntity name: Bytes) -> Admission? { known[name] }
    func isStillValid(_ peer: AuthenticatedPeer) -> Bool { true }
    var hasTickets: Bool { true }

    func ticket(for peer: AuthenticatedPeer, at service: CephService, number: UInt64, secret: Secret) -> Bytes? {
        let label = Bytes("ticket \(known.count)")
        var admission = Admission(secret: secret, peer: peer)
        admission.clientNumber = number
        known[label] = admission
        return label
    }

    func loginTicket(for peer: AuthenticatedPeer, number: UInt64) -> Bytes { Bytes("\(peer.entity) is \(number)") }

    func isOwner(_ peer: AuthenticatedPeer, of number: UInt64, showing ticket: Bytes) -> Bool {
        ticket == loginTicket(for: peer, number: number)
    }
}
