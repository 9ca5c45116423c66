import CSystemCalls
import Glibc
import Messenger
import Simulation
import Wire

/// Runs simulated processes in virtual time. Their tasks and threads take turns in an order that the seed decides.
///
/// It replaces the executor of Swift's tasks and functions of the C library. So a program can have only one, and must
/// start no task of its own.
package final class Kernel {
    nonisolated(unsafe) private(set) static var shared: Kernel!

    let network: SimulatedNetwork
    var random: SeededGenerator
    var descriptors = DescriptorTable()
    /// The process whose code runs.
    package private(set) var current: SimulatedProcess?
    /// The thread that runs; nil for the main thread, which runs all tasks.
    private var currentThread: UnsafeMutableRawPointer?
    private(set) var processes: [SimulatedProcess] = []

    package init(network: SimulatedNetwork, seed: UInt64) {
        precondition(Self.shared == nil, "a program has only one kernel")
        (self.network, random) = (network, SeededGenerator(seed: seed))
        Self.shared = self
        stay_on_processor()
        simulate_system_calls { Kernel.shared.perform($0, SystemCallArguments(values: ($1, $2, $3, $4, $5))) }
        VirtualExecutor.install()
        Invariants.observer = { Kernel.shared.current?.add($0) }
    }

    // MARK: Processes

    package func spawn(on stack: NetworkStack) -> SimulatedProcess {
        let process = SimulatedProcess(id: 100 + processes.count, on: stack.host, stack: stack)
        processes.append(process)
        return process
    }

    /// Runs `body` as a task of the process, and then `done` outside of it, unless the process has ended by then.
    package func run<Result: Sendable>(
        in process: SimulatedProcess, _ body: @escaping @Sendable () async -> Result,
        then done: @escaping (Result) -> Void
    ) {
        nonisolated(unsafe) let (done, events) = (done, network.events)
        enter(process) {
            Task.detached {
                let result = await body()
                events.after(0) { done(result) }
            }
        }
    }

    /// Ends a process, and closes its descriptors.
    package func kill(_ process: SimulatedProcess, isPowerCut: Bool = false) {
        process.isAlive = false
        descriptors.closeAll(of: process, isPowerCut: isPowerCut)
    }

    /// Passes descriptors to another process.
    package func pass(_ numbers: [Int32], to process: SimulatedProcess) { descriptors.pass(numbers, to: process) }

    private func enter(_ process: SimulatedProcess, _ body: () -> Void) {
        let outer = current
        current = process
        set_in_simulated_process(1)
        body()
        current = outer
        set_in_simulated_process(outer == nil ? 0 : 1)
    }

    /// Runs `body` with the real system calls, also if a simulated process calls this.
    package static func outsideProcesses(_ body: () -> Void) {
        set_in_simulated_process(0)
        body()
        set_in_simulated_process(shared?.current == nil ? 0 : 1)
    }

    var caller: SimulatedProcess {
        guard let current else { preconditionFailure("a task outside of a simulated process") }
        return current
    }

    /// Runs `body` in a process after this time, and after the scheduler's own delay. Then checks its invariants.
    func schedule(in process: SimulatedProcess, after microseconds: UInt64 = 0, _ body: @escaping () -> Void) {
        network.after(microseconds + 1 + random.next() % 30, on: process) { [self] in
            enter(process) {
                body()
                process.checkInvariants()
            }
        }
    }

    // MARK: Threads

    func resume(_ thread: UnsafeMutableRawPointer) {
        let outer = currentThread
        currentThread = thread
        resume_thread(thread)
        currentThread = outer
    }

    /// Suspends the calling thread until a descriptor is ready.
    func wait(for epoll: EpollFile) {
        guard let thread = currentThread else { preconditionFailure("a task blocks") }
        epoll.wake = { [self, caller] in schedule(in: caller) { self.resume(thread) } }
        suspend_thread()
    }

    func dispatch(_ work: UnsafeMutableRawPointer) {
        schedule(in: caller) { [self] in if run_work(work) == 0 { dispatch(work) } }
    }
}

/// The descriptors of all processes. They have different numbers, so that passing one keeps its number.
struct DescriptorTable {
    private struct Entry {
        var file: OpenFile
        var owner: SimulatedProcess
    }

    private var entries: [Entry?] = []

    subscript(number: Int32) -> OpenFile? {
        let index = Int(number) - first_simulated_descriptor
        return index >= 0 && index < entries.count ? entries[index]?.file : nil
    }

    mutating func add(_ file: OpenFile, to owner: SimulatedProcess) -> Int {
        let index = entries.firstIndex { $0 == nil } ?? entries.count
        if index == entries.count { entries.append(nil) }
        entries[index] = Entry(file: file, owner: owner)
        file.descriptors += 1
        return first_simulated_descriptor + index
    }

    mutating func close(_ number: Int32, isPowerCut: Bool = false) {
        guard let file = entries[Int(number) - first_simulated_descriptor].take()?.file else { return }
        for watcher in file.watchers { watcher.watch(number, file, for: nil) }
        file.descriptors -= 1
        if file.descriptors == 0 { file.release(isPowerCut: isPowerCut) }
    }

    mutating func closeAll(of owner: SimulatedProcess, isPowerCut: Bool) {
        for index in entries.indices where entries[index]?.owner === owner {
            close(Int32(first_simulated_descriptor + index), isPowerCut: isPowerCut)
        }
    }

    mutating func pass(_ numbers: [Int32], to owner: SimulatedProcess) {
        for number in numbers { entries[Int(number) - first_simulated_descriptor]?.owner = owner }
    }
}
