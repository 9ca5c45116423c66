import Simulation

/// Draws the steps of a world with images: pools, images and machines, and then episodes of faults and commands.
final class StepDrawing {
    private static let machines = ["m0", "m1", "m2", "m3", "m4"]
    /// Worlds without images have the clean faults. So these prefer the partial ones, and those that keep requests in flight.
    private static let faultMix =
        Fault.Kind.allCases
        + [.cut, .firewallRejects, .firewallResets, .duplicateAddress, .slowDisk, .lostFlow, .twoDeadOSDs].flatMap {
            [$0, $0, $0]
        }

    private let world: World
    private let dice: Dice
    private let administrator: RandomAdministrator
    /// Without any, the world has many more commands.
    private let faults: [Fault.Kind]
    private let clients: [MachineSpec.Client]
    /// How often a load accompanies a fault that does not need one.
    private let burstPercent: Int
    /// Gateways are upgraded all the time.
    private let hasHandovers: Bool
    /// How often a machine takes an image that another one uses, and whether that one first loses its attachment.
    private let sharing: (percent: Int, fences: Bool)
    /// Machines from one template have one NQN.
    private let nqns: Int
    private var started: [MachineSpec] = []
    /// The names of those whose programs write.
    private var writers: Set<String> = []
    private var steps: [Plan.Step] = []

    init(_ world: World, _ commands: CommandCatalog, _ dice: Dice) {
        (self.world, self.dice) = (world, dice)
        administrator = RandomAdministrator(commands, in: world, dice)
        faults =
            dice.chance(percent: 40) ? [] : (0..<dice.number(in: 2...6)).map { _ in dice.pick(from: Self.faultMix) }
        // Below level 12, nothing fences a device on a shared image.
        let all: [MachineSpec.Client] =
            [.nbd, .nbd, .qemu] + (world.level > 11 ? [.device] : []) + (world.level > 10 ? [.nvme, .nvme] : [])
        clients = dice.chance(percent: 70) ? all : [dice.pick(from: all)]
        (burstPercent, hasHandovers) = (dice.pick(0, 0, 40), dice.chance(percent: 40))
        (sharing, nqns) = ((dice.pick(0, 0, 20, 60), dice.chance(percent: 40)), dice.pick(1, 1, 2))
    }

    func draw() -> [Plan.Step] {
        if world.hasRooms { addRooms() }
        ArgumentValues.pools.forEach(addPool)
        Self.machines.prefix(faults.isEmpty ? 3 : dice.pick(3, 5, 5)).forEach(addMachine)
        for _ in 0..<dice.number(in: 3...5) { addEpisode() }
        return steps
    }

    private func add(_ step: Plan.Step) {
        administrator.expect(step)
        steps.append(step)
    }

    private func wait(_ milliseconds: Int) {
        var rest = milliseconds
        while hasHandovers, case let pause = dice.number(in: 1000...10_000), pause < rest {
            var handover = Fault()
            (handover.kind, handover.host, rest) = (.handover, dice.number(in: 0...world.gateways - 1), rest - pause)
            steps += [.wait(milliseconds: pause), .fault(handover)]
        }
        if rest > 0 { add(.wait(milliseconds: rest)) }
    }

    private func addRooms() {
        for (host, room) in ["east", "east", "west", "west", "third"].enumerated() {
            let monitor = ["a", "b", "c", "d", "e"][host]
            add(.run(["host", "locate", "host\(host)", "datacenter=\(room)", "--monitor=\(monitor)"]))
        }
        steps += [.wait(milliseconds: 5000), .run(["stretch", "enable"])]
    }

    private func addPool(_ name: String) {
        var words = ["pool", "create", name, "\(dice.pick(1, 2, 4, 8, 8))"]
        switch world.hasRooms ? 9 : dice.number(in: 0...9) {
        case 0, 1:
            let scheme = dice.pick(from: ClusterLayout.schemes(forDomains: world.hosts))
            add(
                .run(["osd", "erasure-code-profile", "set", name, "k=\(scheme.dataShards)", "m=\(scheme.parityShards)"])
            )
            words += ["erasure", name]
        case 2...4: words += ["--size=\(dice.pick(1, 1, 2))", "--yes-i-really-mean-it"]
        default: break
        }
        add(.run(words + ["--autoscale-mode=off", "--application=rbd"]))
        if world.level > 10, dice.chance(percent: 15) { add(.run(["pool", "set", name, "compression_mode", "force"])) }
    }

    private func addMachine(_ name: String) {
        var (machine, load) = (MachineSpec(), Load())
        administrator.expect(.stop(name))
        (machine.name, machine.client) = (name, dice.pick(from: clients))
        // A machine that takes an image over leaves its former writer nothing but errors.
        let isSnapshot = name != Self.machines[0] && dice.chance(percent: faults.isEmpty ? 60 : 10)
        machine.disk =
            isSnapshot || dice.chance(percent: sharing.percent)
            ? administrator.usedImage() : administrator.unusedImage()
        if !administrator.exists(machine.disk) { add(.run(administrator.creation(of: machine.disk))) }
        if isSnapshot {
            machine.disk += "@" + administrator.snapshot(of: machine.disk, exists: false)
            add(.run(["rbd", "snap", "create", machine.disk]))
        }
        if machine.client == .nvme {
            machine.nqn = dice.number(in: 0...nqns - 1)
            machine.isBound = world.level > 11 && dice.chance(percent: 30)
        } else {
            machine.gateway = dice.number(in: 0...world.gateways - 1)
            if machine.client == .nbd { machine.connections = dice.pick(1, 2, 2, 4) }
            if machine.client == .device { machine.timeoutSeconds = dice.pick(0, 5, 30) }
            machine.overlaps = machine.keepsOrder && dice.chance(percent: 75)
            machine.isAttached = world.level > 10 && !isSnapshot && dice.chance(percent: 20)
        }
        machine.fills = dice.chance(percent: 15)
        (load.machine, load.programs) = (name, dice.pick(1, 1, 1, 4))
        load.pauseMilliseconds = load.programs * dice.pick(500, 2000)
        (load.blocks, load.span, load.writePercent) = (
            dice.pick(1, 4, 8, 8), dice.pick(0, 8, 32), dice.pick(0, 0, 50, 80, 80)
        )
        for former in started where sharing.fences && former.disk == machine.disk && !isSnapshot {
            if let holder = former.holder { add(.run(["rbd", "attachment", "rm", former.disk, holder])) }
        }
        add(.start(machine))
        add(.load(load))
        if isSnapshot || load.writePercent == 0 { writers.remove(name) } else { writers.insert(name) }
        started = started.filter { $0.name != name } + [machine]
        wait(dice.pick(100, 3000))
    }

    private func addCommands(atMost count: Int) {
        for _ in 0..<dice.number(in: 0...count) {
            for words in administrator.procedure() {
                let isInterrupted = administrator.interrupts && dice.chance(percent: 20)
                add(
                    isInterrupted
                        ? .interrupt(milliseconds: dice.number(in: 1...dice.pick(10, 60)), words) : .run(words))
                wait(dice.pick(0, 0, 200, 200, 1000))
            }
        }
    }

    /// One that writes, if there is any.
    private func busyMachine() -> MachineSpec {
        let busy = started.filter { writers.contains($0.name) }
        return dice.pick(from: busy.isEmpty ? started : busy)
    }

    private func fault() -> Fault {
        var fault = Fault()
        fault.kind = dice.pick(from: faults)
        if fault.kind == .lostFlow {
            (fault.machine, fault.connection) = (busyMachine().name, dice.pick(0, 0, 1))
        } else if !fault.kind.isOfMachines {
            fault.host =
                fault.kind.isOfGateway ? busyMachine().gateway : dice.number(in: 0...world.hosts - 1)
        }
        if fault.kind.hasOtherHost { fault.other = (fault.host + dice.number(in: 1...world.hosts - 1)) % world.hosts }
        fault.restartsOSDs = fault.kind.isOfNetwork && dice.chance(percent: 25)
        // Shorter than most timeouts, beyond those of clients, and beyond those of health.
        if ![.handover, .brokenConnection].contains(fault.kind) {
            fault.seconds = dice.number(
                in: dice.chance(percent: 2) ? 100...300 : dice.pick(1...8, 8...30, 32...45, 38...45, 38...45, 72...80))
        }
        return fault
    }

    /// A disk's speed matters only under writes, and the limits of queues only while requests wait.
    private func burst(for kind: Fault.Kind) -> (programs: Int, pause: Int, blocks: Int, writes: Int)? {
        let (small, largeWrites, deepQueue) = ((4, 80, 1, 30), (8, 250, 16, 100), (100, 20_000, 32, 0))
        return switch kind {
        case .slowDisk: dice.pick(small, largeWrites, largeWrites, largeWrites)
        case .deadOSD, .twoDeadOSDs: dice.pick(nil, largeWrites, deepQueue, deepQueue)
        default: dice.chance(percent: burstPercent) ? dice.pick(small, largeWrites, deepQueue) : nil
        }
    }

    private func addEpisode() {
        addCommands(atMost: faults.isEmpty ? 50 : 3)
        if dice.chance(percent: 40) { addMachine(dice.pick(from: Self.machines)) }
        if dice.chance(percent: 10) { add(.stop(dice.pick(from: Self.machines))) }
        guard !faults.isEmpty else { return wait(3000) }
        let first = fault()
        if let burst = burst(for: first.kind) {
            var load = Load()
            (load.machine, load.seconds) = (busyMachine().name, min(first.seconds, 50) + 4)
            (load.programs, load.pauseMilliseconds, load.blocks, load.writePercent) = burst
            add(.load(load))
            wait(2000)
        }
        add(.fault(first))
        var rest = first.seconds * 1000
        for _ in 0..<dice.pick(0, 0, 0, 1, 2) {
            let pause = dice.number(in: 0...rest)
            rest -= pause
            wait(pause)
            if dice.chance(percent: 70) { add(.fault(fault())) } else { addCommands(atMost: 2) }
        }
        // After the longest pause, TCP has recovered, and the next fault is judged alone.
        let recovery = (first.backoffSeconds + 3) * 1000
        wait(rest + dice.pick(1000, 10_000, recovery, recovery))
    }
}
