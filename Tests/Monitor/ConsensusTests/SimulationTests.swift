import Conditions
import Consensus
import Glibc
import Testing
import Wire

@Suite struct ConsensusSimulationTests {
    /// `NACRE_SEEDS` raises the number of seeds.
    static let seeds = Seeded.rounds(100)

    /// Runs a seed to its end. Returns the failure, if any, and the rare branches that it took.
    static func run(_ seed: UInt64, _ omission: SimulatedQuorum.Omission? = nil) -> (
        String?, [SimulatedQuorum.Rare: Int]
    ) {
        let quorum = SimulatedQuorum(seed: seed, omission: omission)
        do {
            try quorum.run(until: 25_000_000)
            try quorum.check()
            return (nil, quorum.rare)
        } catch {
            return ("seed \(seed) after \(quorum.steps) steps: \(error)", quorum.rare)
        }
    }

    @Test func decisionsSurviveFaults() async { await Self.check(seeds: min(Self.seeds, 6)) }

    @Test(.whenOptimised) func decisionsSurviveFaultsWithManySeeds() async { await Self.check(seeds: Self.seeds) }

    private static func check(seeds: Int) async {
        await withTaskGroup(of: [SimulatedQuorum.Rare: Int].self) { group in
            for lane in 0..<2 {
                group.addTask {
                    var rare: [SimulatedQuorum.Rare: Int] = [:]
                    for seed in stride(from: lane, to: seeds, by: 2) {
                        let (finding, taken) = Self.run(UInt64(seed))
                        if let finding { Issue.record(Comment(rawValue: finding)) }
                        rare.merge(taken, uniquingKeysWith: +)
                    }
                    return rare
                }
            }
            var rare: [SimulatedQuorum.Rare: Int] = [:]
            for await taken in group { rare.merge(taken, uniquingKeysWith: +) }
            if getenv("NACRE_SEEDS") != nil {
                print(rare.map { "\($0.key) \($0.value)" }.sorted().joined(separator: ", "))
            }
            // A few seeds do not reach every branch.
            for branch in SimulatedQuorum.Rare.allCases where seeds >= 1000 {
                #expect(rare[branch, default: 0] > 0, "no seed came to '\(branch)'")
            }
        }
    }

    /// Leaving out any rule of the quorum must cause a failure. This takes many seeds, so it runs only with
    /// `NACRE_SEEDS`.
    @Test(.enabled(if: getenv("NACRE_SEEDS") != nil, "needs NACRE_SEEDS"), arguments: SimulatedQuorum.Omission.allCases)
    func simulationFailsIfAnyProtocolRuleIsOmitted(_ omission: SimulatedQuorum.Omission) {
        let noticed = (0..<UInt64(Self.seeds)).lazy.compactMap { Self.run($0, omission).0 }.first
        print("without \(omission): \(noticed?.prefix(120) ?? "no failure")")
        #expect(noticed != nil, "nothing went wrong without '\(omission)'")
    }
}
