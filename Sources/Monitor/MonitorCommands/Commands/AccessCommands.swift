import Authentication
import ClusterMap
import Glibc
import Protocol
import Wire

/// The steps of `auth enable` and `auth disable`, as the program requests them.
enum AccessCommands {
    static let monitorCapabilities = ["mon": "profile mon"]

    /// Creates keys for the administrator, for the monitors, and for OSDs that have none, and has the OSDs store
    /// theirs. Reports which OSDs have not confirmed their key yet. The program repeats this step until none is left.
    struct Prepare: ChangeHandler {
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            func make(_ name: EntityName, _ capabilities: [String: String]) throws(CommandFailure) -> Keyring.Entry {
                if let there = draft.records.entity(name) { return there }
                let entry = Keyring.Entry(name: name, secret: view.newSecret(for: name), capabilities: capabilities)
                try draft.createEntity(entry)
                return entry
            }
            let everything = ["mon": "allow *", "osd": "allow *"]
            let administrator = try make(.administrator, everything)
            guard Capabilities(words: administrator.capabilities).allowsMonitor(.all) else {
                throw CommandFailure(
                    EINVAL,
                    "client.admin lacks full rights: run `auth caps client.admin mon 'allow *' osd 'allow *'` first"
                )
            }
            for name in Set(view.map.monitors.map(\.name) + [view.identity.name]).sorted() {
                if let monitor = EntityName.monitor(name) { _ = try make(monitor, monitorCapabilities) }
            }
            for (osd, _) in view.map.osdsInOrder { _ = try make(.osd(osd.rawValue), osdCapabilities) }
            if draft.records.serviceKeys == nil {
                let keys = ServiceKeys((0..<ServiceKeys.count).map { _ in view.newSecret() }, now: view.wallSeconds)
                draft.setRecord(MonitorRecords.serviceKeys, to: keys.encoded)
            }
            let withKey = view.osdsWithKey()
            let (up, down) = (
                view.map.osdsInOrder.filter(\.record.isUp), view.map.osdsInOrder.filter { !$0.record.isUp }
            )
            func names(_ osds: [(id: OSDID, record: OSDRecord)]) -> [String] {
                osds.filter { !withKey.contains($0.id) }.map { "\($0.id)" }
            }
            return CommandResult(
                AccessReport(administrator: EntityReport(administrator), waiting: names(up), absent: names(down)))
        }
    }

    /// Requires every connection to authenticate from now on.
    struct Require: ChangeHandler {
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard draft.records.serviceKeys != nil, draft.records.entity(.administrator) != nil else {
                throw CommandFailure(EINVAL, "there are no keys yet: `auth enable` makes them")
            }
            if !draft.records.requiresAuth { draft.setRecord(MonitorRecords.required, to: .empty) }
            return "authentication is enabled"
        }
    }

    /// Allows unauthenticated connections again, but only if all daemons listen on this host's loopback interface.
    /// Entities are kept.
    struct Release: ChangeHandler {
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            var addresses = [view.identity.endpoint]
            for (_, record) in view.map.osdsInOrder where record.isUp {
                addresses += [record.endpoint, record.clusterEndpoint].compactMap { $0 }
            }
            if draft.records.requiresAuth, let address = addresses.first(where: { !$0.isLoopback }) {
                throw CommandFailure(
                    EINVAL,
                    "\(address) can be reached from other hosts, which needs authentication: only a cluster whose daemons all listen at "
                        + "loopback addresses can do without")
            }
            guard !draft.records.dashboard.isEnabled else {
                throw CommandFailure(EBUSY, "the dashboard needs authentication: run `nacre dashboard disable` first")
            }
            if draft.records.requiresAuth { draft.setRecord(MonitorRecords.required, to: nil) }
            if draft.records.serviceKeys != nil { draft.setRecord(MonitorRecords.serviceKeys, to: nil) }
            return "authentication is disabled"
        }
    }

    static let osdCapabilities = ["mon": "profile osd", "osd": "allow *"]

    /// Registers the key that a new OSD has generated. Refused when another key is registered for this OSD.
    static func registerKey(_ text: String?, of osd: OSDID, _ draft: inout MapDraft) throws(CommandFailure) {
        guard let text else { return }
        guard let secret = Secret(text: text) else { throw CommandFailure(EINVAL, "the key of the new OSD is damaged") }
        let name = EntityName.osd(osd.rawValue)
        if let there = draft.records.entity(name) {
            guard there.secret != secret else { return }
            throw CommandFailure(
                EEXIST,
                "\(osd) has another key: if this disk belongs to it, `auth get \(osd)` shows the key for its keyring"
            )
        }
        try draft.createEntity(Keyring.Entry(name: name, secret: secret, capabilities: osdCapabilities))
    }
}

/// The progress of the switch to authentication.
package struct AccessReport: Report, Hashable, Sendable {
    /// The administrator's entity, whose key permits everything.
    package var administrator: EntityReport
    /// OSDs that are up and have not confirmed their key yet.
    package var waiting: [String]
    /// OSDs that are down: an administrator must copy their key to them.
    package var absent: [String]
}
