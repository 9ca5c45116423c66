import ArgumentParser
import CRUSH
import ClusterMap
import ClusterState
import Glibc
import Protocol
import Wire

/// `stretch …`: a cluster in two rooms, with a monitor at a third site.
enum StretchCommands {
    static let all: [any ClusterCommand.Type] = [Enable.self, Status.self, Disable.self, Abandon.self]

    struct Enable: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "stretch enable", "Keep two copies in each of two rooms, so that either room may fail.",
            discussion: """
                Needs two hosts with OSDs in each room, and a monitor at a third site: give each host its place with \
                `nacre up --location datacenter=NAME`. All pools get size 4 and min_size 2, also later ones.
                """)

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try draft.require(.stretchMode)
            let wasOn = Rooms(draft.map) != nil, rooms = try findRooms(draft.map)
            let rules = draft.map.poolsInOrder.map { RuleID($0.rule) } + [RuleID(0)]
            try draft.stretchRules(rules, over: rooms)
            try resizePools(&draft) { _ in Rooms.poolSize }
            if !wasOn { draft.set(draft.map.flags.union([.stretched, .domainIsChosen])) }

            let votes = StretchVotes(rooms, draft.map, draft.records, view.quorum),
                running = view.quorum.filter(\.isReady)
            let problems = StretchLayout(rooms, draft.map).problems(view),
                faults = problems.filter { $0.errno != ENOSPC }
            let missing = [faults.first?.text, votes.missingMonitor(among: running)].compactMap(\.self)
            guard missing.isEmpty, let voters = votes.chooseVoters(among: view.quorum) else {
                throw CommandFailure(EINVAL, missing.joined(separator: ". Also, "))
            }
            guard Rooms(draft.map) != nil else { throw CommandFailure(EINVAL, "there is no pool: create one first") }
            if !wasOn, let state = view.allStates.first(where: { !$0.isServing }) {
                throw CommandFailure(
                    EAGAIN, "pg \(state.id) is \(state.name), so its size is not known: try again when it is active")
            }
            if let problem = problems.first { throw CommandFailure(problem.errno, problem.text) }

            try MonCommands.setVoters(voters, &draft)
            draft.updateWaitingMonitors(view.quorum)
            // Otherwise a monitor would lose its site with the last OSD of its host.
            for host in HostTable(view).hosts where !host.osds.isEmpty {
                for member in host.monitors { draft.setHost(ofMonitor: member.monitor.name, to: host.name) }
            }
            return CommandResult(
                "stretch mode is on: each pool keeps two copies in \(rooms.both[0].name) and two in \(rooms.both[1].name), "
                    + "and \(voters.map { "mon.\($0.monitor.name)" }.joined(separator: ", ")) vote")
        }
    }

    /// The rooms are at the highest level between roots and hosts that divides the OSDs.
    private static func findRooms(_ map: OSDMap) throws(CommandFailure) -> Rooms {
        if let rooms = Rooms(map) { return rooms }
        let crush = map.crush, host = crush.rank(crush.type(named: "host") ?? .host)
        let levels = crush.types.filter { crush.rank($0.key) > host && $0.value != "root" }.sorted { $0.key > $1.key }
            .map { (type: $0.key, name: $0.value, found: Rooms.candidates(ofType: $0.key, in: crush).map(\.name)) }
        let level = levels.first { $0.found.count > 1 } ?? levels.first { !$0.found.isEmpty }
        if let level, let rooms = Rooms(ofType: level.type, in: crush) { return rooms }
        let found = level.map { "they are in \($0.name) \($0.found.joined(separator: ", "))" } ?? "none has a location"
        throw CommandFailure(
            EINVAL,
            "stretch mode needs OSDs in exactly two rooms, and \(found): place each host with "
                + "`nacre host locate HOST \(level?.name ?? "datacenter")=NAME`")
    }

    private static func resizePools(
        _ draft: inout MapDraft, raisingMinSize: Bool = true, to size: (Pool) -> UInt8
    ) throws(CommandFailure) {
        for before in draft.map.poolsInOrder where before.erasure == nil {
            var pool = before
            pool.size = size(before)
            pool.minSize = raisingMinSize ? PoolDefaults.minSize : min(before.minSize, PoolDefaults.minSize)
            if pool.size != before.size {
                try PoolOptions.checkAllowed("nosizechange", "its size can be changed", pool, draft.records)
            }
            if pool != before { draft.set(pool) }
        }
    }

    struct Status: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "stretch status", "Show the rooms and the third site, or what stretch mode lacks.")

        func reply(_ view: ClusterView) throws(CommandFailure) -> StretchReport {
            guard let health = StretchHealth(view), let votes = StretchVotes(view) else {
                var trial = MapDraft(after: view.map, records: view.records), problems: [String] = []
                do throws(CommandFailure) { _ = try Enable().apply(to: &trial, view) } catch {
                    problems = [error.message]
                }
                return StretchReport(enabled: false, problems: problems)
            }
            let rooms = health.rooms.both.map(\.name)
            let sites = (rooms + Set(votes.sites.values).subtracting(rooms).sorted()).map { name in
                let room = health.rooms.both.first { $0.name == name }, osds = room?.osds ?? []
                let voters = votes.monitors(at: name, among: view.quorum.filter(\.isMember))
                let (up, here) = (osds.count(where: view.map.isUp), voters.count(where: \.isReady))
                let missing = room.map(health.pgsMissing) ?? 0
                let state: StretchReport.State =
                    if up == osds.count, here == voters.count {
                        missing == 0 ? .up : .recovering
                    } else {
                        (room == nil ? here : up) == 0 ? .down : .partlyDown
                    }
                return StretchReport.Site(
                    name: name, state: state, osds: osds.count, osdsUp: up, monitors: voters.map(\.monitor.name),
                    monitorsHere: here, pgsMissing: missing)
            }
            return StretchReport(
                enabled: true, type: view.map.crush.types[health.rooms.type], sites: sites,
                problems: health.layoutProblems)
        }
    }

    struct Disable: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("stretch disable", "End stretch mode: all pools get three copies, in any room.")

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard draft.map.flags.contains(.stretched) else { return "stretch mode is off already" }
            if let room = Rooms(draft.map)?.both.first(where: { $0.isDown(in: draft.map) }) {
                throw CommandFailure(
                    EBUSY,
                    "room \(room.name) is down, and PGs would move there: bring it back first, or give it up with "
                        + "`nacre stretch abandon \(room.name)`")
            }
            try endStretchMode(&draft)
            try resizePools(&draft) { _ in PoolDefaults.size }
            return "stretch mode is off: each pool keeps \(PoolDefaults.size) copies, in any room"
        }
    }

    private static func endStretchMode(_ draft: inout MapDraft) throws(CommandFailure) {
        let type = Rooms(draft.map)?.type
        let rules = draft.map.crush.rules.filter { SpreadRule($0)?.roomType.map { $0 == type ?? $0 } ?? false }
        try draft.changeRules(rules.map(\.id)) { $0.roomType = nil }
        draft.set(draft.map.flags.subtracting(.stretched))
        draft.setSurvivingRoom(nil)
    }

    struct Abandon: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "stretch abandon", "Give up a room that is down for good, and end stretch mode.",
            discussion: """
                Removes the room's OSDs, monitors and gateways. Pools get three copies in the other room, or two if it \
                lacks hosts or space. Afterwards, `nacre host rm` replaces the keys that each lost host could read.
                """)
        @Argument(help: "Its name.") var room: String
        @Flag(help: "Confirm that its OSDs can never return.") var yesIReallyMeanIt = false

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            // The checks need the state of the PGs under the newest map.
            guard draft.isEmpty else { throw .later }
            let name = room
            guard let rooms = Rooms(draft.map) else {
                throw CommandFailure(EINVAL, "stretch mode is off: remove lost hosts with `nacre host rm HOST`")
            }
            guard let room = rooms.both.first(where: { $0.name == name }) else {
                let names = rooms.both.map(\.name).joined(separator: " and ")
                throw CommandFailure(ENOENT, "there is no room '\(Text.short(name))': there are \(names)")
            }
            let hosts = HostTable(view).hosts(in: room.id, view.map.crush), monitors = hosts.flatMap(\.monitors)
            try requireLost(room, monitors, view)
            guard yesIReallyMeanIt else {
                throw CommandFailure(
                    EPERM,
                    "the \(room.osds.count) OSDs of room \(name) can never return afterwards: add --yes-i-really-mean-it"
                )
            }
            let remaining = rooms.other(than: room), layout = StretchLayout(rooms, draft.map)
            let hasSpace = layout.missingSpace(for: PoolDefaults.size, in: [remaining], view).isEmpty
            try endStretchMode(&draft)
            let others = view.quorum.filter { $0.isMember && !monitors.contains($0) }
            let inRoom = StretchVotes(view)?.monitors(at: remaining.name, among: others) ?? []
            // An even number of voters tolerates no more failures, so the third site gives up its vote.
            try MonCommands.setVoters(others.count.isMultiple(of: 2) && !inRoom.isEmpty ? inRoom : others, &draft)
            draft.updateWaitingMonitors(others)
            for host in hosts { HostCommands.removeKeys(of: host, &draft, view) }
            var crush = draft.map.crush
            for osd in room.osds.sorted() {
                try CRUSHCommands.edit(&crush) { crush throws(CRUSHError) in try crush.remove(osd) }
                if draft.map.osds[osd] != nil { draft.remove(osd) }
            }
            draft.setCRUSH(crush)
            let rest = draft.map.withRepairedPlacement(after: view.map, draft.records)
            // A room with one working host serves only because the administrator has lowered min_size.
            try resizePools(&draft, raisingMinSize: false) {
                hasSpace && (rest.fewestOSDs(of: $0) ?? 0) >= Int(PoolDefaults.size)
                    ? PoolDefaults.size : Rooms.copiesPerRoom
            }
            let isShort = draft.map.pools.values.contains { $0.size < PoolDefaults.size }
            let caveat =
                "For lack of hosts or space, pools keep only two copies, and wait while one is down: add a "
                + "host, and raise their size. "
            let hasLowMinSize = draft.map.pools.values.contains { $0.minSize < PoolDefaults.minSize }
            let reminder = hasLowMinSize ? "Pools with min_size 1 keep it: raise it when two hosts work. " : ""
            return CommandResult(
                "room \(name) is given up, and stretch mode is off. \(reminder)"
                    + (isShort ? caveat : "")
                    + "Run `nacre host rm HOST` for \(hosts.map(\.name).joined(separator: ", "))")
        }
    }

    /// Refuses a room that runs, or that may have the only copies of some writes.
    private static func requireLost(_ room: Rooms.Room, _ monitors: [QuorumMember], _ view: ClusterView)
        throws(CommandFailure)
    {
        let running =
            room.osds.sorted().filter(view.map.isUp).map(\.description)
            + monitors.filter(\.isReady).map { "mon.\($0.monitor.name)" }
        if let daemon = running.first {
            throw CommandFailure(EBUSY, "\(daemon) of room \(room.name) still runs: stop the room's hosts first")
        }
        let needed = room.osds.sorted().filter { view.map.osds[$0].map { $0.lostAt < $0.downAt } ?? false }
        guard !needed.isEmpty else { return }
        let states = view.allStates
        guard let waiting = states.first(where: \.lacksNewestWrites) else {
            // During recovery, objects may still turn out to be unfound.
            let unsettled = states.first {
                $0.reported.map { $0.isDisjoint(with: [.active, .peered]) || $0.contains(.recovering) } ?? true
            }
            guard let unsettled else { return }
            throw CommandFailure(EAGAIN, "pg \(unsettled.id) is \(unsettled.name): try again when it has settled")
        }
        throw CommandFailure(
            EBUSY,
            "pg \(waiting.id) is \(waiting.name), so only room \(room.name) may have its newest writes: bring the room "
                + "back, or first give them up with `nacre osd lost \(needed.map { "\($0.rawValue)" }.joined(separator: " "))`"
        )
    }
}
