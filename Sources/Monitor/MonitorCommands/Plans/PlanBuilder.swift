import Authentication
import CRUSH
import ClusterMap
import Protocol
import Wire

/// Derives a command's plan from what the command has done to a draft. So a plan cannot differ from what happens, and
/// a new command needs no code for its plan.
struct PlanBuilder {
    let command: String
    let before: MapDraft
    let after: MapDraft
    let view: ClusterView

    private(set) var targets: [Plan.Item] = []
    private(set) var losses: [Plan.Item] = []
    var users: [String] = []
    /// What stops as a side effect. The command prints these clauses, too.
    var warnings: [String] = []
    /// What stops because the command is meant to stop it.
    var intendedStops: [String] = []
    var notes: [String] = []
    private var known: Set<[Bytes]> = []

    init(_ command: String, from before: MapDraft, to after: MapDraft, _ view: ClusterView) {
        (self.command, self.before, self.after, self.view) = (command, before, after, view)
        guard after.changes != before.changes else { return }
        comparePools()
        compareOSDs()
        compareHierarchy()
        compareMonitors()
        compareFlags()
        compareBlocklist()
        compareExceptions()
        compareRecords()
        anticipateHostRemoval()
        warnings += ClientAccess.warnings(after: after, before: before, view)
        warnings += PlacementForecast(from: before, to: after, view).stops
    }

    var plan: Plan {
        Plan(
            command, targets: targets, losses: losses, users: users,
            stops: (intendedStops + warnings).map(Self.sentence), notes: notes.map(Self.sentence),
            undoSeconds: undoSeconds)
    }

    /// How long `nacre undo` can bring the losses back. Only a deleted pool is kept, with its records.
    private var undoSeconds: UInt64? {
        before.map.namedPools.contains { after.map.pools[$0.id]?.isKept == true } ? after.records.undoPeriod : nil
    }

    /// The pool after the command; nil if the command has deleted it.
    private func successor(of pool: Pool) -> Pool? {
        after.map.pools[pool.id].flatMap { $0.isKept && !pool.isKept ? nil : $0 }
    }

    /// A clause as a sentence. Names such as `osd.1` keep their case.
    static func sentence(_ clause: String) -> String {
        let isName = clause.prefix { $0 != " " }.contains(".")
        return (isName ? clause : clause.prefix(1).uppercased() + clause.dropFirst()) + "."
    }

    /// The first mention of a target counts.
    mutating func target(_ item: Plan.Item) {
        if known.insert([Bytes(item.kind), Bytes(item.id)]).inserted { targets.append(item) }
    }

    /// `owner` is the target, if only a part of it is lost.
    mutating func lose(_ item: Plan.Item, of owner: Plan.Item? = nil) {
        target(owner ?? item)
        losses.append(item)
    }

    // MARK: Pools

    func item(_ pool: Pool, _ detail: String? = nil) -> Plan.Item {
        // Another pool may take the next id first.
        let id = before.map.pools[pool.id] == nil ? pool.name.text : "\(pool.id.rawValue)"
        let kept = pool.isKept ? before.records.keptPools(in: before.map).first { $0.poolId == pool.id.rawValue } : nil
        return Plan.Item(pool.isKept ? "deleted-pool" : "pool", id: id, name: kept?.name ?? pool.name, detail)
    }

    private mutating func comparePools() {
        for old in before.map.poolsInOrder {
            guard let new = successor(of: old) else {
                losePool(old)
                continue
            }
            guard new != old else { continue }
            target(item(old))
            let removed = (new.snapshots ?? PoolSnapshots()).removed.subtracting(
                (old.snapshots ?? PoolSnapshots()).removed)
            if let snap = removed.first {
                lose(Plan.Item("snapshot", id: "\(old.id.rawValue)@\(removed)", name: Name("\(snap)")), of: item(old))
            }
            guard let quota = new.quota, quota.isReached, quota != old.quota else { continue }
            warnings.append(
                "pool '\(old.name)' stores \(describeContents(old)) already, so with this quota writes that need space fail"
            )
        }
        for pool in after.map.poolsInOrder where before.map.pools[pool.id] == nil { target(item(pool, "new")) }
    }

    private mutating func losePool(_ pool: Pool) {
        let snapshots = pool.snapshots?.living ?? 0
        lose(item(pool, describeContents(pool) + (snapshots > 0 ? ", \(snapshots) snapshots" : "")))
        // A key for all pools does not show which of them its client uses.
        for client in view.clientsWithKeys() {
            let capabilities = before.records.capabilities(ofEntity: client.entity)
            guard capabilities.rights(in: pool.name, for: pool.application).mayReadAnyObject,
                !capabilities.rights(in: "/", for: "").mayReadAnyObject
            else { continue }
            users.append("\(Text.short(client.name)), whose key \(client.entity) is for pool '\(pool.name)'")
        }
    }

    private func describeContents(_ pool: Pool) -> String {
        // A pool of this epoch has no PGs yet.
        let contents = view.map.pools[pool.id].map(view.contents)
        return (contents?.isWhole == false ? "about " : "")
            + "\(TextFormat.bytes(contents?.bytes ?? 0)) in \(contents?.objects ?? 0) objects"
    }

    // MARK: OSDs

    /// Numbers are used again, so the store identifies an OSD.
    func item(_ osd: OSDID) -> Plan.Item {
        let record = before.map.osds[osd] ?? after.map.osds[osd]
        return Plan.Item("osd", id: record?.uuid.description ?? osd.description, name: Name(osd.description))
    }

    private mutating func compareOSDs() {
        for (osd, old) in before.map.osdsInOrder {
            guard let new = after.map.osds[osd] else {
                lose(item(osd))
                continue
            }
            if new != old { target(item(osd)) }
            guard new.lostAt != old.lostAt else { continue }
            lose(
                Plan.Item("writes", id: item(osd).id, name: item(osd).name, "those that no other OSD has"),
                of: item(osd))
        }
        for (osd, _) in after.map.osdsInOrder where before.map.osds[osd] == nil { target(item(osd)) }
    }

    /// Whether this is the step of `host rm` that the administrator confirms.
    var beginsHostRemoval: Bool { before.records.removal == nil && after.records.removal != nil }

    /// The later steps follow without another question.
    private mutating func anticipateHostRemoval() {
        guard let name = (before.records.removal ?? after.records.removal)?.host,
            before.records[HostRemoval.key] != after.records[HostRemoval.key]
        else { return }
        target(Plan.Item("host", id: name, name: Name(name)))
        guard beginsHostRemoval else { return }
        for osd in HostTable(view)[name]?.osds ?? [] { lose(item(osd)) }
        if after.records.requiresAuth {
            notes.append("the keys of client.admin, of all daemons and of gateways are replaced")
        }
    }

    // MARK: The rest of the map

    private mutating func compareHierarchy() {
        let (old, new) = (before.map.crush, after.map.crush)
        guard old != new else { return }
        compare("bucket", old.buckets, new.buckets) { ("\($0.id.rawValue)", $0.name) }
        compare("rule", old.rules, new.rules) { ("\($0.id.rawValue)", $0.name) }
        for osd in Set(Set(old.devices).symmetricDifference(new.devices).map(\.id)).sorted() { target(item(osd)) }
        if targets.isEmpty || old.tunables != new.tunables {
            target(Plan.Item("crush-map", id: "tunables", name: "tunables"))
        }
    }

    private mutating func compareMonitors() {
        guard before.map.monitors != after.map.monitors else { return }
        compare("monitor", before.map.monitors, after.map.monitors) { ("\($0.number)", $0.name) }
    }

    /// What is new has no id yet that will last until the command runs.
    private mutating func compare<Element: Hashable>(
        _ kind: String, _ old: [Element], _ new: [Element], _ identify: (Element) -> (id: String, name: String)
    ) {
        let (oldIDs, newIDs, same) = (Set(old.map { identify($0).id }), Set(new.map { identify($0).id }), Set(new))
        for (id, name) in old.filter({ !same.contains($0) }).map(identify) {
            let item = Plan.Item(kind, id: id, name: Name(name))
            if newIDs.contains(id) { target(item) } else { lose(item) }
        }
        for (id, name) in new.map(identify) where !oldIDs.contains(id) {
            target(Plan.Item(kind, id: name, name: Name(name), "new"))
        }
    }

    private mutating func compareFlags() {
        let (old, new) = (before.map.flags, after.map.flags)
        for word in Set(old.words).symmetricDifference(new.words).sorted() {
            target(Plan.Item("flag", id: word, name: Name(word)))
        }
        if old.level != new.level { target(Plan.Item("level", id: "\(new.level)", name: Name("\(new.level)"))) }
        if new.contains(.pauseWrites), !old.contains(.pauseWrites) {
            intendedStops.append("the requests of all clients wait until the pause ends")
        }
    }

    private mutating func compareBlocklist() {
        func ends(_ map: OSDMap) -> [String: UInt64] {
            Dictionary(
                map.blocklist.map { ("client.\($0.key)", $0.value) } + map.blockedAddresses.map { ("\($0)", $1) }
            ) { $1 }
        }
        guard before.map.blocklist != after.map.blocklist || before.map.blockedAddresses != after.map.blockedAddresses
        else { return }
        let (old, new) = (ends(before.map), ends(after.map))
        for name in Set(old.keys).union(new.keys).sorted() where old[name] != new[name] {
            target(Plan.Item("client", id: name, name: Name(name)))
            if old[name] == nil { intendedStops.append("all OSDs refuse the requests of \(name)") }
        }
    }

    private mutating func compareExceptions() {
        let (old, new) = (before.map.exceptions, after.map.exceptions), changed = after.increment.exceptions
        for pg in Set(changed.upmapItems.keys).union(changed.upmaps.keys).sorted()
        where old.upmapItems[pg] != new.upmapItems[pg] || old.upmaps[pg] != new.upmaps[pg] {
            target(Plan.Item("pg", id: "\(pg)", name: Name("\(pg)")))
        }
    }
}
