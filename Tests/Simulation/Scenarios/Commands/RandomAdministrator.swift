/// Draws the commands of one world. It has a few favourites, so that they meet often. It prefers the disk of one machine,
/// and names that it expects to exist or to be free, as the command needs.
final class RandomAdministrator {
    /// The commands that change which bytes a name stands for, or how they are stored.
    private static let frequent = [
        "rbd create", "rbd rm", "rbd rename", "rbd resize", "rbd snap create", "rbd snap rm", "rbd snap rename",
        "rbd snap rollback", "rbd clone", "rbd flatten", "rbd cp", "rbd deep cp", "rbd sparsify", "rbd trash mv",
        "rbd trash restore", "rbd migration prepare",
    ]

    /// Whether some commands are killed.
    let interrupts: Bool
    private let world: World
    private let dice: Dice
    private let favourites: [CommandCatalog.Command]
    /// The machine whose disk gets this share of the commands.
    private let focus: String
    private let focusPercent: Int
    /// As they would be without faults.
    private let names = DiskNames(Moments())
    /// By machine.
    private var usedDisks: [String: DiskModel] = [:]
    /// The last image or pool of the command that is being drawn.
    private var last = ""

    init(_ catalog: CommandCatalog, in world: World, _ dice: Dice) {
        (self.world, self.dice) = (world, dice)
        interrupts = dice.chance(percent: 25)
        (focus, focusPercent) = (dice.pick("m0", "m1", "m1"), dice.pick(50, 90))
        // A changed cluster may fail on purpose, which leaves less for the oracles to judge.
        let changesCluster = dice.chance(percent: 40)
        let others = catalog.covered.filter { CommandRisk(of: Words.split($0.name)).disruptsCluster == changesCluster }
        favourites =
            dice.subset(of: catalog.covered.filter { Self.frequent.contains($0.name) }, percent: dice.pick(30, 50, 70))
            + (0..<dice.number(in: 2...6)).map { _ in dice.pick(from: others) }
    }

    private static let allImages = ArgumentValues.pools.flatMap { pool in ArgumentValues.images.map { "\(pool)/\($0)" }
    }

    /// Mostly one that the condition holds for.
    private func pick(from all: [String], preferring isPreferred: (String) -> Bool) -> String {
        let preferred = all.filter(isPreferred)
        return dice.pick(from: !preferred.isEmpty && dice.chance(percent: 90) ? preferred : all)
    }

    private func isUsed(_ disk: DiskModel?) -> Bool {
        usedDisks.values.contains { $0.withImage.contains { $0 === disk } }
    }

    private func isInFocus(_ disk: DiskModel?) -> Bool { usedDisks[focus]?.withImage.contains { $0 === disk } ?? false }

    /// Mostly one of the names that exist, and often one of the machine in focus.
    private func pickDisk(from all: [String]) -> String {
        let isFocused = all.contains { isInFocus(names[$0]) } && dice.chance(percent: focusPercent)
        return pick(from: all) { isFocused ? isInFocus(names[$0]) : names[$0] != nil }
    }

    func usedImage() -> String { pick(from: Self.allImages) { isUsed(names[$0]) } }

    /// Mostly an image that no machine uses. It may not exist.
    func unusedImage() -> String { pick(from: Self.allImages) { !isUsed(names[$0]) } }

    func exists(_ spec: String) -> Bool { names[spec] != nil }

    func snapshot(of image: String, exists: Bool) -> String {
        pick(from: ArgumentValues.snapshots) { (names["\(image)@\($0)"] != nil) == exists }
    }

    /// Tells it of a step of the plan.
    func expect(_ step: Plan.Step) {
        switch step {
        case .start(let machine): usedDisks[machine.name] = names[machine.disk]
        case .stop(let name): usedDisks[name] = nil
        case .run(let words), .interrupt(_, let words):
            let specs = words.filter { $0.contains("/") }, creates = words.contains("create")
            let isRefused =
                specs.enumerated().contains { (names[$1] != nil) == (creates || $0 > 0) }
                || ["rm", "mv"].contains(where: words.contains)
                    && specs.contains { !$0.contains("@") && isUsed(names[$0]) }
            names.begin(words)(isRefused ? .refused : .done)
        case .load, .fault, .wait, .write, .check, .skip: break
        }
    }

    func creation(of image: String) -> [String] {
        let (size, objects) = dice.pick(("256K", "4K"), ("4M", "4K"), ("1M", "16K"), ("1M", "16K"), ("16M", "1M"))
        return ["rbd", "create", image, "--size=\(size)", "--object-size=\(objects)"]
    }

    /// A command, and those with which an operator would finish what it begins.
    func procedure() -> [[String]] {
        let words = draw(dice.pick(from: favourites))
        if world.undoes, CommandRisk(of: words).losesImages {
            return [words] + Array(repeating: ["undo", "restore", "@last"], count: dice.pick(0, 1, 1, 2))
        }
        guard words.starts(with: ["rbd", "migration", "prepare"]) else { return [words] }
        let rest = dice.pick(["execute", "commit"], ["execute", "commit"], ["execute", "abort"], ["abort"], [])
        return [words] + rest.map { ["rbd", "migration", $0, words[4]] }
    }

    /// All positional arguments, and some options.
    private func draw(_ command: CommandCatalog.Command) -> [String] {
        var (positionals, options) = ([String](), [String]())
        for argument in command.arguments {
            guard let values = ArgumentValues.values(of: argument, in: command.name), !values.isEmpty else { continue }
            let value = Words.split(dice.pick(from: values)).map(expanded)
            if argument.kind == .positional {
                positionals += value
            } else if !argument.isOptional || dice.chance(percent: Self.percent(ofOption: argument.name)) {
                options.append("--" + ([argument.name] + value).joined(separator: "="))
            }
        }
        return Words.split(command.name) + positionals + options
    }

    private static func percent(ofOption name: String) -> Int {
        switch name {
        // Without these, a command runs for ever, uses the pool of the object clients, or exceeds the small journals.
        case "iterations", "pool", "object-size": 100
        case "allow-shrink", "yes-i-really-mean-it", "yes-i-really-really-mean-it": 70
        default: 10
        }
    }

    private func expanded(_ word: String) -> String {
        word.replacing(/\$[a-z]+/) { value(of: $0.output.dropFirst()) }
    }

    private func value(of variable: Substring) -> String {
        switch variable {
        case "image": last = pickDisk(from: Self.allImages)
        case "new": last = pick(from: Self.allImages) { names[$0] == nil }
        case "pool": last = dice.pick(from: ArgumentValues.pools)
        case "sibling": return pick(from: Self.allImages) { names[$0] == nil && $0.first == last.first }
        case "snapped":
            let snapshots = names.specs.filter { $0.contains("@") }
            last = String(pickDisk(from: snapshots.isEmpty ? Self.allImages : snapshots).prefix { $0 != "@" })
        case "same": break
        case "snap": return snapshot(of: last, exists: true)
        case "newsnap": return snapshot(of: last, exists: false)
        case "osd": return "\(dice.number(in: 0...world.hosts * world.osdsPerHost - 1))"
        case "host": return "host\(dice.number(in: 0...world.hosts - 1))"
        case "address": return "10.0.0.\(dice.number(in: 1...world.hosts))"
        case "pg": return dice.pick("1.0", "2.0", "2.1", "3.0")
        case "nqn": return MachineSpec.hostNQN(dice.pick(0, 1))
        default: preconditionFailure("there is no variable $\(variable)")
        }
        return last
    }
}
