import Foundation
import Scenarios
import SimulatedLinux
import Worlds

/// The process of one seed. Its standard input has the plan, if there is one. Its standard output gets the trace.
enum Child {
    static let resultDescriptor: Int32 = 3
    /// A run that needs more has found a loop.
    private static let processorSeconds: rlim_t = 600
    /// Ends a deadlock. A run at idle priority may get no processor for a long time.
    private static let wallSeconds: UInt32 = 4 * 3600

    static func run(seed: UInt64, _ arguments: Arguments) throws -> Never {
        var limit = rlimit(rlim_cur: processorSeconds, rlim_max: processorSeconds + 5)
        setrlimit(__rlimit_resource_t(RLIMIT_CPU.rawValue), &limit)
        alarm(wallSeconds)
        let text = String(decoding: try FileHandle.standardInput.readToEnd() ?? Data(), as: UTF8.self)
        let trace: ((String) -> Void)? =
            arguments.traces ? { line in Kernel.outsideProcesses { Simulate.say(line) } } : nil
        let result =
            text.isEmpty
            ? ObjectRun.run(seed: seed, options: arguments.options, trace: trace)
            : ImageRun.run(try Plan(parsing: text), seed: seed, trace: trace, found: write)
        write(result)
        // Simulated processes still have threads.
        _exit(0)
    }

    /// Findings are written at once, so that a crash does not hide them.
    private static func write(_ line: some Encodable) {
        Kernel.outsideProcesses {
            do {
                try FileHandle(fileDescriptor: resultDescriptor).write(contentsOf: JSONEncoder().encode(line) + [10])
            } catch { Simulate.fail("cannot write the result: \(error)") }
        }
    }

    /// Reads what a child has written.
    static func result(in lines: Data) -> RunResult {
        let lines = lines.split(separator: 10), decoder = JSONDecoder()
        var result = lines.last.flatMap { try? decoder.decode(RunResult.self, from: $0) } ?? RunResult()
        result.findings += lines.compactMap { try? decoder.decode(Finding.self, from: $0) }
        return result
    }
}
