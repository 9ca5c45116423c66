import ArgumentParser
import CommandSupport
import RBD

/// Shows the progress of long operations on images.
package struct ProgressOptions: ParsableArguments {
    package init() {}

    @Flag(help: "Show no progress.") var noProgress = false

    /// No progress output, for a step of another command.
    static var hidden: ProgressOptions {
        var options = ProgressOptions()
        options.noProgress = true
        return options
    }

    /// Runs `body`, and shows the progress that it reports. `body` gets nil if progress is hidden.
    func run(_ name: String, _ body: (Progress?) async throws -> Void) async throws {
        let line = noProgress ? nil : ProgressLine.watched
        var report: Progress?
        if let line { report = { line.show(name, $0, $1) } }
        do {
            try await body(report)
            line?.end(name, "done")
        } catch {
            line?.end(name, "failed")
            throw CommandError(error)
        }
    }

    /// Like `run`, for work on images and files that is undone if the user interrupts it.
    package func runInterruptible(
        _ name: String, _ body: @escaping @Sendable (Progress?) async throws -> Void
    ) async throws {
        try await run(name) { report in
            var throttled: Progress?
            if let report {
                let steps = ProgressThrottle(report)
                throttled = { steps.update($0, $1) }
            }
            try await Interruption.cancelingOnSignal { [throttled] in try await body(throttled) }
        }
    }
}
