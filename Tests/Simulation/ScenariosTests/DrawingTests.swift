import Scenarios
import Testing

@Suite struct DrawingTests {
    private let catalog: CommandCatalog

    init() throws { catalog = try CommandCatalog() }

    /// So a new command is either drawn, or listed with a reason.
    @Test func everyArgumentHasValuesAndEveryExclusionACommand() {
        for command in catalog.covered {
            for argument in command.arguments where ArgumentValues.values(of: argument, in: command.name) == nil {
                Issue.record("\(command.name) needs values for '\(argument.name)' in ArgumentValues")
            }
        }
        for excluded in catalog.exclusions
        where !catalog.all.contains(where: { $0.name.beginsWithWords(excluded) }) {
            Issue.record("'\(excluded)' is no command")
        }
    }

    @Test func seedsDrawValidPlansWithAllFaultsAndClients() throws {
        var (faults, clients): (Set<Fault.Kind>, Set<MachineSpec.Client>) = ([], [])
        for seed in UInt64(1)...300 {
            let plan = Plan(seed: seed, commands: catalog)
            #expect(try Plan(parsing: plan.description) == plan, "seed \(seed)")
            for case .fault(let fault) in plan.steps { faults.insert(fault.kind) }
            for case .start(let machine) in plan.steps { clients.insert(machine.client) }
        }
        #expect(faults == Set(Fault.Kind.allCases) && clients == Set(MachineSpec.Client.allCases))
    }

    @Test(arguments: [
        ("osd tree", false), ("rbd rm vms/a", false), ("osd pool set vms pg_num 8", false), ("pool ls", false),
        ("pool set vms size 2", true), ("osd out 1", true), ("auth rm client.x", true), ("a new command", true),
    ])
    func onlyChangesOfTheClusterExcuseIt(line: String, disrupts: Bool) {
        #expect(CommandRisk(of: line.split(separator: " ").map(String.init)).disruptsCluster == disrupts)
    }
}
