/// A world, and what happens in it. A seed decides only the rest: delays, the order of threads, and each request.
///
/// Its text has a line for the world and for each step. Lines that begin with `#` are comments.
package struct Plan: Equatable, Sendable, CustomStringConvertible {
    package enum Step: Equatable, Sendable {
        /// Runs a command of `nacre`, and waits for it.
        case run([String])
        /// Kills the command after this time.
        case interrupt(milliseconds: Int, [String])
        /// Replaces the machine that has this name.
        case start(MachineSpec)
        case load(Load)
        case stop(String)
        case fault(Fault)
        case wait(milliseconds: Int)

        // Only written plans have these.
        case write(CheckedWrite)
        /// Runs a command, which must end with this status.
        case check(status: Int, [String])
        /// The time of day jumps ahead on all hosts.
        case skip(seconds: Int)
    }

    package var world = World()
    package var steps: [Step] = []
    /// The symptom that the plan provokes: a known failure, or one that shows that an oracle works.
    package var expected: String?

    package init() {}

    package init(parsing text: String) throws(PlanError) {
        for (number, line) in text.split(separator: "\n", omittingEmptySubsequences: false).enumerated() {
            guard !line.hasPrefix("#"), let verb = Words.split(line).first else { continue }
            do throws(PlanError) {
                let rest = Array(Words.split(line).dropFirst())
                switch verb {
                case "world": world = try World(rest)
                case "expect": expected = String(line.dropFirst(verb.count + 1))
                default: steps.append(try Step(verb, rest))
                }
            } catch { throw PlanError("line \(number + 1): \(error)") }
        }
        if let defect { throw PlanError(defect) }
    }

    var isValid: Bool { defect == nil }

    private var defect: String? {
        world.defect
            ?? steps.first { !$0.isValid(in: world) }.map {
                "'\($0)' has a number that is out of range, or no such host"
            }
    }

    /// The lines that can have no effect. Drawn plans may have some.
    package var ignoredLines: [String] {
        guard world.hasImages else { return steps.map(\.description) }
        var machines: Set<String> = []
        let ignored = steps.filter { step in
            switch step {
            case .start(let machine): machines.insert(machine.name)
            case .load(let load): return !machines.contains(load.machine)
            case .stop(let name): return !machines.contains(name)
            case .fault(let fault) where fault.kind == .lostFlow: return !machines.contains(fault.machine)
            case .fault(let fault): return fault.kind.isOfGateway && fault.hosts.contains { $0 >= world.gateways }
            case .run, .interrupt, .wait, .write, .check, .skip: break
            }
            return false
        }
        return world.wordsWithoutImages + ignored.map(\.description)
    }

    package var description: String {
        let head = [expected.map { "expect \($0)" }, Words.joined(["world"] + world.words)].compactMap(\.self)
        return (head + steps.map(\.description)).map { $0 + "\n" }.joined()
    }
}

extension Plan.Step: CustomStringConvertible {
    fileprivate init(_ verb: String, _ words: [String]) throws(PlanError) {
        switch (verb, words.first.flatMap { Int($0) }) {
        case ("run", _): self = .run(words)
        case ("interrupt", let time?): self = .interrupt(milliseconds: time, Array(words.dropFirst()))
        case ("start", _): self = .start(try MachineSpec(words))
        case ("load", _): self = .load(try Load(words))
        case ("stop", _) where words.count == 1: self = .stop(words[0])
        case ("fault", _): self = .fault(try Fault(words))
        case ("wait", let time?): self = .wait(milliseconds: time)
        case ("write", _): self = .write(try CheckedWrite(words))
        case ("check", let status?): self = .check(status: status, Array(words.dropFirst()))
        case ("skip", let time?): self = .skip(seconds: time)
        default: throw PlanError("'\(verb)' is no step, or lacks its argument")
        }
    }

    fileprivate func isValid(in world: World) -> Bool {
        let numbers: [Int]
        switch self {
        case .fault(let fault):
            guard fault.hosts.allSatisfy((0..<world.hosts).contains) else { return false }
            numbers = [fault.seconds, fault.connection]
        case .start(let machine):
            guard (0..<world.gateways).contains(machine.gateway), machine.connections > 0 else { return false }
            numbers = [machine.timeoutSeconds]
        case .load(let load):
            guard load.blocks > 0 else { return false }
            numbers = [load.blocks, load.programs, load.pauseMilliseconds, load.seconds, load.span]
        case .wait(let number), .interrupt(let number, _), .skip(let number), .check(let number, _): numbers = [number]
        case .write(let write): numbers = [write.block, write.withinMilliseconds]
        case .run, .stop: numbers = []
        }
        return numbers.allSatisfy((0...Int(Int32.max)).contains)
    }

    package var description: String {
        switch self {
        case .run(let words): Words.joined(["run"] + words)
        case .interrupt(let time, let words): Words.joined(["interrupt", "\(time)"] + words)
        case .start(let machine): Words.joined(["start"] + machine.words)
        case .load(let load): Words.joined(["load"] + load.words)
        case .stop(let name): "stop \(name)"
        case .fault(let fault): Words.joined(["fault"] + fault.words)
        case .wait(let time): "wait \(time)"
        case .write(let write): Words.joined(["write"] + write.words)
        case .check(let status, let words): Words.joined(["check", "\(status)"] + words)
        case .skip(let time): "skip \(time)"
        }
    }
}
