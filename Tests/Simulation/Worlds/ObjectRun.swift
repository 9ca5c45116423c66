import Scenarios
import Simulation

/// A run without images: clients of single objects, under many short faults.
package enum ObjectRun {
    package static func run(seed: UInt64, options: SimulationOptions, trace: ((String) -> Void)?) -> RunResult {
        var (result, options) = (RunResult(), options)
        options.keepsTrace = trace != nil
        var problems: [String]
        do {
            let cluster = try SimulatedCluster(seed: seed, options: options)
            cluster.onTrace = trace
            // Also collected if the run ends early because a store cannot be opened.
            defer {
                (result.operations, result.refusals, result.digest) = (
                    cluster.operations, cluster.refusals, cluster.digest
                )
                result.faults = cluster.faults
                for (branch, count) in cluster.branches { result.branches[branch.rawValue] = count }
                for (event, count) in cluster.compressionEvents { result.compressionEvents["\(event)"] = count }
            }
            problems = try cluster.check()
            result.hasWrongReply = cluster.hasWrongReply
        } catch {
            problems = ["\(error)"]
        }
        let symptom = result.hasWrongReply ? "no order explains the replies" : "a check has failed"
        result.findings = problems.map { Finding(.objects, symptom, $0) }
        return result
    }
}
