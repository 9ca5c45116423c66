@preconcurrency import Glibc

/// `bench WHAT`: measures parts of the program. All except `images` and `monitors` need no cluster. `tools/bench` runs
/// it.
@main
struct Bench {
    static func main() {
        guard isForMeasuring else {
            fail("not optimised: build it with `NACRE_MEASURE=1 swift build -c release --product bench`")
        }
        let arguments = Array(CommandLine.arguments.dropFirst())
        switch arguments.first {
        case "transports": TransportBench.run(Array(arguments.dropFirst()))
        case "growth": GrowthBench.run(Array(arguments.dropFirst()))
        case "images": ImageBench.run(Array(arguments.dropFirst()))
        case "map": MapBench.run()
        case "monitors": MonitorBench.run(Array(arguments.dropFirst()))
        case "store": StoreBench.run(Array(arguments.dropFirst()))
        case "writes": WriteBench.run(Array(arguments.dropFirst()))
        default: fail("say what to measure; there are: growth, images, map, monitors, store, transports, writes")
        }
    }

    /// False in a release build that was not made for measuring: see `Package.swift`. A debug build is allowed for
    /// trials.
    private static var isForMeasuring: Bool {
        #if MEASURING || DEBUG
            return true
        #else
            return false
        #endif
    }

    /// Ends with an error message.
    static func fail(_ text: String) -> Never {
        fputs("bench: \(text)\n", stderr)
        exit(2)
    }

    /// Prints a result in machine-readable form.
    static func report(_ name: String, _ value: Double) { print("\(name) \(value)") }

    /// The monotonic time in seconds.
    static var now: Double {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }

    /// Prints a line of the result table: what was measured, and the value.
    static func show(_ what: String, _ value: String) {
        print("| \(what) | \(value) |")
    }

    /// Formats a number with two decimals.
    static func decimal(_ value: Double) -> String {
        let digits = "\(Int((abs(value) * 100).rounded()))"
        let padded = String(repeating: "0", count: max(0, 3 - digits.count)) + digits
        return (value < 0 ? "-" : "") + padded.dropLast(2) + "." + padded.suffix(2)
    }

    /// The shortest of several runs, in seconds, because the others were disturbed.
    static func best(of runs: Int, _ body: () -> Void) -> Double {
        (0..<runs).map { _ in
            let began = now
            body()
            return now - began
        }.min() ?? 0
    }
}
