import Foundation
import Scenarios
import Worlds

/// Runs seeds in child processes, several at a time.
final class Children {
    struct Job {
        var seed: UInt64
        /// Nil for a run of objects with the options of the command line.
        var plan: Plan?
        /// Without this, sets and dictionaries have the same order in each run.
        var hasRandomHashes = false
    }

    struct Ended {
        var job: Job
        var result: RunResult
        var processorSeconds: Double
    }

    private struct Running {
        var index: Int
        var job: Job
        var result: UnsafeMutablePointer<FILE>
        var errors: UnsafeMutablePointer<FILE>
    }

    private let width: Int
    private var running: [pid_t: Running] = [:]

    init(_ arguments: Arguments) { width = arguments.traces ? 1 : arguments.jobs }

    /// Calls `next` in the order of the jobs, until it returns false.
    func run(_ jobs: some Sequence<Job>, _ next: (Ended) -> Bool) {
        var (jobs, started, reported) = (jobs.makeIterator(), 0, 0), ended: [Int: Ended] = [:]
        defer {
            for process in running.keys { kill(process, SIGKILL) }
            while !running.isEmpty { _ = awaitChild() }
        }
        while true {
            while running.count < width, let job = jobs.next() {
                start(job, index: started)
                started += 1
            }
            guard !running.isEmpty else { return }
            let (index, child) = awaitChild()
            ended[index] = child
            while let child = ended.removeValue(forKey: reported) {
                reported += 1
                guard next(child) else { return }
            }
        }
    }

    private static func temporaryFile(_ text: String = "") -> UnsafeMutablePointer<FILE> {
        guard let file = tmpfile(), fputs(text, file) >= 0, fseek(file, 0, SEEK_SET) == 0, fflush(file) == 0 else {
            Simulate.fail("cannot write a temporary file: \(String(cString: strerror(errno)))")
        }
        _ = fcntl(fileno(file), F_SETFD, FD_CLOEXEC)
        return file
    }

    private static func takeContents(of file: UnsafeMutablePointer<FILE>) -> Data {
        defer { fclose(file) }
        lseek(fileno(file), 0, SEEK_SET)
        return (try? FileHandle(fileDescriptor: fileno(file)).readToEnd()) ?? Data()
    }

    private func start(_ job: Job, index: Int) {
        let input = Self.temporaryFile(job.plan?.description ?? "")
        defer { fclose(input) }
        let child = Running(index: index, job: job, result: Self.temporaryFile(), errors: Self.temporaryFile())
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        for (file, number) in [
            (input, STDIN_FILENO), (child.errors, STDERR_FILENO), (child.result, Child.resultDescriptor),
        ] {
            posix_spawn_file_actions_adddup2(&actions, fileno(file), number)
        }
        let inherited = ProcessInfo.processInfo.environment.filter {
            ["LD_LIBRARY_PATH", "SWIFT_BACKTRACE"].contains($0.key)
        }
        let variables = ["TZ": "UTC", "SWIFT_BACKTRACE": "enable=no"].merging(inherited) { $1 }.map { "\($0)=\($1)" }
        let environment =
            (variables + (job.hasRandomHashes ? [] : ["SWIFT_DETERMINISTIC_HASHING=1"])).map { strdup($0) } + [nil]
        let words = (CommandLine.arguments + ["--child", "\(job.seed)"]).map { strdup($0) } + [nil]
        defer { for word in words + environment { free(word) } }
        var process: pid_t = 0
        // This path still works when a build has replaced the program.
        let failure = posix_spawn(&process, "/proc/self/exe", &actions, nil, words, environment)
        guard failure == 0 else { Simulate.fail("cannot start a process: \(String(cString: strerror(failure)))") }
        running[process] = child
    }

    private func awaitChild() -> (index: Int, Ended) {
        var (status, usage): (Int32, rusage) = (0, rusage())
        while true {
            guard let child = running.removeValue(forKey: wait4(-1, &status, 0, &usage)) else { continue }
            let errors = String(decoding: Self.takeContents(of: child.errors), as: UTF8.self)
            var result = Child.result(in: Self.takeContents(of: child.result))
            if status != 0 { result.findings.append(Self.crash(status: status, errors)) }
            let seconds = [usage.ru_utime, usage.ru_stime].reduce(0) {
                $0 + Double($1.tv_sec) + Double($1.tv_usec) / 1e6
            }
            return (child.index, Ended(job: child.job, result: result, processorSeconds: seconds))
        }
    }

    private static func crash(status: Int32, _ errors: String) -> Finding {
        let signal = status & 0x7f
        guard ![SIGXCPU, SIGALRM].contains(signal) else {
            return Finding(.crash, "the run does not end", "signal \(signal)")
        }
        // The file of a failed assertion, and the words before the first value in its message.
        let file = errors.firstMatch(of: /(\S+\.swift):\d+: ([A-Za-z :]*[a-z])/).map { " in \($0.1): \($0.2)" } ?? ""
        let message = errors.split(separator: "\n").prefix { $0 != "Current stack trace:" }.joined(separator: "\n")
        return Finding(.crash, signal == 0 ? "exit status \(status >> 8)" : "signal \(signal)\(file)", message)
    }
}

extension Children {
    /// Like `run`. With `--twice`, each job runs again with other hashes, and must have the same digest.
    func runAll(_ jobs: [Job], twice: Bool, _ next: (Ended) -> Void) {
        var first: Ended?
        run(jobs.flatMap { [$0] + (twice ? [Job(seed: $0.seed, plan: $0.plan, hasRandomHashes: true)] : []) }) {
            ended in
            if twice, first == nil {
                first = ended
            } else {
                var reported = first.take() ?? ended
                if reported.result.digest != ended.result.digest {
                    reported.result.findings.append(Finding(.replay, "two runs of a seed differ", "their digests"))
                }
                next(reported)
            }
            return true
        }
    }
}

extension [String: Int] {
    /// Such as `3 × cut, 1 × stall`.
    var counts: String { sorted { $0.key < $1.key }.map { "\($0.value) × \($0.key)" }.joined(separator: ", ") }
}
