import Authentication
import Wire

/// The permissions of daemons. A peer that was admitted without authentication may do everything. `Authenticator` decides whom to
/// admit.
extension MonitorCore {
    /// True for an OSD's daemon that has authenticated, or does not need to.
    func mayActAsOSD(_ peer: MonitorPeer) -> Bool {
        guard let authenticatedPeer = peer.authenticatedPeer else { return true }
        guard let osd = peer.osd, authenticatedPeer.entity == EntityName.osd(osd.rawValue).text else { return false }
        return records.capabilities(of: authenticatedPeer).allowsMonitor(.serve)
    }
}
