import Conditions
import FileWire
import Glibc
import Reports
import Testing
import Wire

/// The plans of commands that the monitors pass on.
@Suite struct PlanTests {
    private func plan(_ world: World, _ command: String, _ arguments: [String: String]) throws -> Plan {
        let result = try world.command("plan " + command, PlanRequest(isDryRun: true).adding(to: arguments))
        try #require(result.errno == 0, "\(result.message)")
        return try PlannedResult(json: Bytes(result.report?.json ?? "")).plan
    }

    private func run(_ world: World, _ command: String, _ arguments: [String: String], _ plan: Plan) throws -> Int32 {
        try world.command("plan " + command, PlanRequest(digest: plan.digest).adding(to: arguments)).errno
    }

    @Test(arguments: 1...2) func removalNeedsTheSameThing(ranks: Int) throws {
        let world = World(Seeded(seed: 1), ranks: ranks)
        let arguments = ["sub_name": "mail", "snap_name": "s", "key_name": "k", "value": "v"]
        let kinds = [
            ("fs subvolume", "create", "subvolume"), ("fs subvolume snapshot", "create", "snapshot"),
            ("fs subvolume snapshot metadata", "set", "value"),
        ]
        var plans: [Plan] = []
        for (group, verb, kind) in kinds {
            try world.command("\(group) \(verb)", arguments)
            plans.append(try plan(world, group + " rm", arguments))
            #expect(plans.last?.losses.map(\.kind) == [kind])
        }
        #expect(try run(world, "fs subvolume rm", arguments, plans[0]) == ENOTEMPTY)
        for (kind, plan) in zip(kinds, plans).reversed() {
            #expect(try run(world, kind.0 + " rm", arguments, plan) == 0)
        }
        world.run(seconds: 5)
        for (kind, plan) in zip(kinds, plans) {
            #expect(try world.command("\(kind.0) \(kind.1)", arguments).errno == 0)
            #expect(try run(world, kind.0 + " rm", arguments, plan) == ESTALE)
        }
    }

    @Test func clientIsEvictedOnlyByTheRealCommand() throws {
        let world = World(Seeded(seed: 1), ranks: 1), client = world.addClient(), arguments = ["id": "\(client.id)"]
        try client.call(.mkdir, "home")
        let plan = try plan(world, "fs client evict", arguments)
        #expect(plan.losses.map(\.id) == ["\(client.id)"])
        #expect(try run(world, "fs client evict", arguments, Plan("", targets: [], losses: [])) == ESTALE)
        #expect(try run(world, "fs client evict", arguments, plan) == 0)
        #expect(try run(world, "fs client evict", arguments, plan) == ENOENT)
    }
}
