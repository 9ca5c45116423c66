extension Plan {
    /// Removes steps, options and features for as long as the plan fails. `firstFailing` returns the index of a
    /// candidate that still fails, and may try several at a time.
    package func reduced(firstFailing: ([Plan]) -> Int?) -> Plan {
        var plan = self
        /// Goes through the candidates once, from the last position to the first.
        func improve(positions: (Plan) -> [Int], candidates: (Plan, Int) -> [Plan]) {
            var limit = Int.max
            while true {
                let all = positions(plan).filter { $0 <= limit }.reversed().flatMap { position in
                    candidates(plan, position).filter(\.isValid).map { (position: position, plan: $0) }
                }
                guard let index = firstFailing(all.map(\.plan)) else { return }
                (plan, limit) = (all[index].plan, all[index].position)
            }
        }
        func removeSteps(_ count: Int) {
            improve(positions: { Array(stride(from: 0, to: $0.steps.count, by: count)) }) { plan, start in
                var shorter = plan
                shorter.steps.removeSubrange(start..<min(start + count, plan.steps.count))
                return [shorter]
            }
        }
        for count in sequence(first: max(1, steps.count / 2), next: { $0 > 1 ? $0 / 2 : nil }) { removeSteps(count) }
        improve(positions: { Array(-1..<$0.steps.count) }) { $0.simplifications(at: $1) }
        removeSteps(1)
        return plan
    }

    /// Position -1 is the world.
    private func simplifications(at position: Int) -> [Plan] {
        func changed(_ change: (inout Plan) -> Void) -> Plan {
            var plan = self
            change(&plan)
            return plan
        }
        guard position < 0 else {
            return steps[position].simplifications.map { step in changed { $0.steps[position] = step } }
        }
        var worlds = world.simplifications
        let omitted = world.omittedFaults.split(separator: ",").map(String.init)
        for fault in World.faultsWithoutImages where !world.hasImages && !omitted.contains(fault) {
            worlds.append(changed { $0.world.omittedFaults = (omitted + [fault]).joined(separator: ",") }.world)
        }
        return worlds.filter { $0.hasImages == world.hasImages && $0.omittedFaults.count >= world.omittedFaults.count }
            .map { world in changed { $0.world = world } }
    }
}

extension Plan.Step {
    fileprivate var simplifications: [Plan.Step] {
        switch self {
        case .run(let words):
            words.filter { $0.hasPrefix("--") && !$0.hasPrefix("--size") }.map { option in
                .run(words.filter { $0 != option })
            }
        case .interrupt(_, let words): [.run(words)]
        case .start(let machine):
            machine.simplifications.filter { ($0.name, $0.disk) == (machine.name, machine.disk) }.map { .start($0) }
        case .load(let load): load.simplifications.filter { $0.machine == load.machine }.map { .load($0) }
        case .fault(let fault):
            fault.simplifications.filter { $0.restartsOSDs != fault.restartsOSDs }.map { .fault($0) }
        case .stop, .wait, .write, .check, .skip: []
        }
    }
}
