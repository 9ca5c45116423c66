import ClusterMap
import Simulation
import Wire

extension Plan {
    /// The plan of a seed. It has only some kinds of faults, commands and clients, so that these meet often.
    package init(seed: UInt64, commands: CommandCatalog) {
        let dice = Dice(seed: seed ^ 0x706c_616e)
        self.init()
        world = World(dice)
        if world.hasImages { steps = StepDrawing(world, commands, dice).draw() }
    }
}

extension World {
    static let faultsWithoutImages = RandomFault.allCases.filter { $0 != .restart }.map(\.rawValue)

    fileprivate init(_ dice: Dice) {
        self.init()
        hasImages = dice.chance(percent: 90)
        monitors = dice.pick(1, 3, 3, 3, 3)
        if dice.chance(percent: 10) { level = dice.pick(10, 11) }
        guard hasImages else {
            hosts = dice.number(in: 3...7)
            if dice.chance(percent: 50) {
                let scheme = dice.pick(from: ClusterLayout.schemes(forDomains: hosts))
                (dataShards, parityShards) = (scheme.dataShards, scheme.parityShards)
            }
            // Level 10 has no compression, and is known not to heal when full.
            if level > 10 { (compresses, runsFull) = (dice.chance(percent: 25), dice.chance(percent: 10)) }
            omittedFaults = dice.subset(of: Self.faultsWithoutImages, percent: dice.pick(0, 30, 60)).joined(
                separator: ",")
            return
        }
        (hosts, osdsPerHost) = dice.pick((3, 1), (3, 1), (3, 1), (3, 2), (4, 1), (4, 1), (5, 1))
        if level > 10, dice.chance(percent: 7) { (hasRooms, hosts, osdsPerHost, monitors) = (true, 4, 1, 5) }
        if dice.chance(percent: 10) { diskMebibytes = dice.pick(24, 40) }
        claimsRotation = dice.chance(percent: 70)
        (gateways, loops) = (dice.pick(1, 2, 2, 3), dice.pick(1, 1, 2))
        (waitsForSpace, socketKibibytes) = (dice.chance(percent: 30), dice.pick(32, 1024, 1024))
        window = dice.pick(4, 8, 32, window)
        (checksPlans, undoes) = (dice.chance(percent: 30), level > 11 && dice.chance(percent: 30))
    }
}
