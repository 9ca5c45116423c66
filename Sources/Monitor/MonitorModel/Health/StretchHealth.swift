import CRUSH
import ClusterMap
import ClusterState
import Protocol
import Wire

/// Checks whether any one site of a cluster in stretch mode may fail now.
package struct StretchHealth {
    package let rooms: Rooms
    private let view: ClusterView

    /// Nil without stretch mode.
    package init?(_ view: ClusterView) {
        guard let rooms = Rooms(view.map) else { return nil }
        (self.rooms, self.view) = (rooms, view)
    }

    /// The number of PGs for which a room has no complete copy.
    package func pgsMissing(in room: Rooms.Room) -> Int {
        let isCatchingUp = view.records.survivingRoom == rooms.other(than: room).id
        return view.allStates.count { state in
            guard view.completeMembers(of: state).contains(where: room.osds.contains) else { return true }
            guard isCatchingUp else { return false }
            guard let reported = state.reported, state.isServing else { return true }
            return !reported.isDisjoint(with: [.recovering, .recoveryUnfound, .recoveryTooFull])
                || reported.contains(.degraded) && !reported.contains(.undersized)
        }
    }

    /// What the layout lacks even when all daemons run.
    package var layoutProblems: [String] {
        let votes = StretchVotes(view)?.problem(with: view.quorum.filter(\.isMember).map(\.monitor.name))
        return StretchLayout(rooms, view.map).lastingProblems.map(\.text) + (votes.map { [$0] } ?? [])
    }

    static func check(_ view: ClusterView, _ add: AddCheck) {
        guard view.map.flags.contains(.stretched) else { return }
        let health = StretchHealth(view)
        health?.checkCopies(add)
        // Moving a disk to another machine takes no command, so no check could refuse it.
        let problems = health?.layoutProblems ?? ["the OSDs are not in exactly two rooms: move them back"]
        add("STRETCH_LAYOUT", .warning, "the loss of one site may stop the cluster", problems.count, problems)
    }

    private func checkCopies(_ add: AddCheck) {
        let type = view.map.crush.types[rooms.type] ?? "room"
        let missing = rooms.both.map { (room: $0, pgs: pgsMissing(in: $0)) }.filter { $0.pgs > 0 }
        let count = min(missing.reduce(0) { $0 + $1.pgs }, view.map.pools.values.reduce(0) { $0 + Int($1.groupCount) })
        let blocked = missing.isEmpty ? 0 : view.allStates.count(where: \.lacksNewestWrites)
        let effect =
            blocked == 0 ? "its copies are not rebuilt in the other room" : "\(blocked) pgs wait for its newer writes"
        add(
            "STRETCH_ONE_ROOM", .warning, "\(count) pgs have copies in only one room", count,
            missing.map { room, pgs in
                room.isDown(in: view.map)
                    ? "\(type) \(room.name) is down or cut off; \(effect)"
                    : "\(type) \(room.name) has no complete copy of \(pgs) pgs yet"
            })
    }
}

extension ClusterView {
    /// The acting set without the members that may still lack objects. A primary names these for all its PGs together.
    package func completeMembers(of state: PGState) -> [OSDID] {
        watch.completeMembers(of: state, among: state.pg.placement.acting)
    }
}
