import Authentication
import ClusterMap
import Protocol
import Wire

/// The leader's state during key rotation.
struct RenewalTracker {
    /// The epoch in which the leader first saw new monitor keys, and when that was.
    var newest: (epoch: Epoch, since: UInt64)?
    /// When the ticket keys last rotated.
    var lastRotation: UInt64 = 0

    /// Milliseconds within which a daemon has stored a key that it received, unless its disk hangs.
    static let writing: UInt64 = 5000
    /// Milliseconds between two rotations of the ticket keys.
    static let rotationInterval: UInt64 = 2000
}

/// The progress of handing a new key to the OSD of a session.
enum KeyHandover: Hashable {
    case none
    /// The key was sent at this time, after this epoch.
    case sent(Epoch, UInt64)
    /// The OSD has stored the key, and requested tickets with it.
    case kept
}

extension MonitorCore {
    /// Sends the new key to an OSD that connected with its old one. Once the OSD has stored it, the old key is deleted.
    func advanceKeyHandover(of osd: OSDID, in id: SessionID, _ statistics: OSDStatistics) {
        let name = EntityName.osd(osd.rawValue)
        guard statistics.changesKey, records.formerKey(of: name) != nil, let session = sessions[id] else { return }
        switch session.handover {
        case .none: sendNewKey(name, to: id)
        // An OSD that has reached later epochs has read the key. If it did not ask for tickets, it had this key before.
        case .sent(let epoch, let time):
            if statistics.epoch > epoch, process.nowMilliseconds >= time + RenewalTracker.writing {
                submitChange(.hasNewKey(name))
            }
        case .kept: submitChange(.hasNewKey(name))
        }
    }

    func sendNewKey(_ name: EntityName, to id: SessionID) {
        guard let entry = records.entity(name) else { return }
        sessions.setHandover(id, .sent(map.epoch, process.nowMilliseconds))
        process.send(.keyring(Keyring([entry]).text), to: id)
    }

    /// Deletes the old keys of monitors that know the epoch with the new one and had time to store it.
    func watchMonitorKeys() {
        let waiting = records.withFormerKeys.filter { $0.text.hasPrefix(HostTable.monitorPrefix) }
        guard !waiting.isEmpty else { return renewal.newest = nil }
        let now = process.nowMilliseconds
        let (epoch, since) = renewal.newest ?? (map.epoch, now)
        renewal.newest = (epoch, since)
        guard now >= since + RenewalTracker.writing else { return }
        for name in waiting {
            // A monitor that is offline may come back with its old key.
            guard
                let member = process.monitors.first(where: {
                    HostTable.monitorPrefix + $0.monitor.name == name.text
                }),
                member.isReady, process.isKnown(epoch, by: member.monitor)
            else { continue }
            submitChange(.hasNewKey(name))
        }
    }

    /// True when the ticket keys must rotate again without waiting for their regular time, and every session has a
    /// ticket for the present ones.
    var isNextRotationDue: Bool {
        records[MonitorRecords.rotationsLeft] != nil && !sessions.hasPendingTickets
            && process.nowMilliseconds >= renewal.lastRotation + RenewalTracker.rotationInterval
    }

    /// Closes the connections of entities whose keys were removed with a host, and connections that were opened with an
    /// administrator's key that the host had.
    func closeSessionsWithRevokedKeys(_ before: MonitorRecords) {
        guard let removal = records.removal, removal.isRenewed != before.removal?.isRenewed else { return }
        let secret = records.entity(.administrator)?.secret, isChanged = before.entity(.administrator)?.secret != secret
        for id in sessions.clients {
            guard let name = sessions[id]?.peer.authenticatedPeer.flatMap({ EntityName($0.entity) }),
                records.entity(name) == nil || isChanged && name == .administrator
            else { continue }
            process.send(.noQuorum("the key of \(name) was removed or changed"), to: id)
            sessionClosed(id)
        }
    }
}
