import Authentication
import Wire

/// The gatekeeper of a monitor: it knows all keys.
public final class MonitorGatekeeper: Gatekeeper {
    private let own: EntityName?
    private let key: Keyring.Entry?
    /// Which monitor listens at an address.
    private let colleague: (String) -> EntityName?
    /// Where this monitor's own key was refused.
    private var refusing: Set<String> = []
    private var hasRefusedMonitor = false
    /// As they are now; nil while it does not know them.
    private let records: () -> MonitorRecords?
    /// The labels for which the former key was used last time.
    private var turns: Set<Bytes> = []

    /// That of the monitor of this name, which looks into its records each time. `key` is its own, until they have it.
    public init(
        monitor: String, key: Keyring.Entry? = nil, colleague: @escaping (String) -> EntityName? = { _ in nil },
        _ records: @escaping () -> MonitorRecords?
    ) {
        own = .monitor(monitor)
        self.key = key
        self.colleague = colleague
        self.records = records
    }

    /// Monitors show each other their own keys, which all monitors know.
    public func credential(for service: Service) -> Credential? {
        guard service == .monitor, let own, let entry = records()?.entity(own) ?? key, let secret = entry.secret else {
            return nil
        }
        return Credential(label: Bytes(own.text), secret: secret)
    }

    /// One that was set back to an older copy does not know the keys of those that came since, but its own.
    public func credential(for service: Service, at address: String) -> Credential? {
        guard service == .monitor, refusing.contains(address), let name = colleague(address),
            let secret = records()?.entity(name)?.secret
        else { return credential(for: service) }
        return Credential(label: Bytes(name.text), secret: secret)
    }

    /// A monitor has taken what it was shown, or not: the next time it is shown the other key.
    public func answered(at address: String, isRefusal: Bool) {
        if !isRefusal || refusing.contains(address) { refusing.remove(address) } else { refusing.insert(address) }
    }

    /// Whether a monitor has come since the last question whose key is not known here.
    public func takeRefusedMonitor() -> Bool {
        defer { hasRefusedMonitor = false }
        return hasRefusedMonitor
    }

    /// Who comes may have the former key or the new one, and the handshake compares it with one: so both have their turns.
    public func admission(for label: Bytes) -> Admission? {
        guard let records = records() else { return nil }
        if let name = EntityName(String(label)), name.text.hasPrefix("mon."), records.entity(name) == nil {
            hasRefusedMonitor = true
        }
        guard let former = records.admission(for: label, withFormerKey: true), turns.insert(label).inserted else {
            turns.remove(label)
            return records.admission(for: label)
        }
        return former
    }

    public var admitsUnproven: Bool { records().map { !$0.requiresProof } ?? false }

    /// With which tickets for OSDs are sealed; nil until authentication is prepared for.
    var serviceKeys: ServiceKeys? { records()?.serviceKeys }
}
