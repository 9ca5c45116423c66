import DequeModule
import FileFormat
import FileStore
import Glibc
import Storage
import Wire

typealias Completion = (FileError?) -> Void

/// Runs the server's tasks, timers and operations, one at a time and in order. Tasks pause while the log is backed up.
final class Scheduler {
    /// The number of rows that `scan` reads at a time.
    private static let pageRows = 256

    private let tree: FileTree
    private var tasks: Deque<() -> Void> = []
    private var backgroundTasks: [() -> Void] = []
    private var timers: [(due: UInt64, action: () -> Void)] = []
    /// Called when an operation ends, before its own completion handler.
    var willComplete: (Operation) -> Void = { _ in }

    private var store: RowStore { tree.store }

    init(_ tree: FileTree) { self.tree = tree }

    func shutdown() { (tasks, backgroundTasks, timers) = ([], [], []) }

    // MARK: Tasks and timers

    var hasRunnableTasks: Bool { !store.isBackedUp && !(tasks.isEmpty && backgroundTasks.isEmpty) }

    /// Queues a task for the current turn of the event loop.
    func addTask(_ task: @escaping () -> Void) { tasks.append(task) }

    /// Queues a task for the next turn of the event loop, so that other events are handled first.
    func addBackgroundTask(_ task: @escaping () -> Void) { backgroundTasks.append(task) }

    func addTimer(due: UInt64, _ action: @escaping () -> Void) { timers.append((due, action)) }

    /// Runs all queued tasks, and then `poll`. Repeats this while `poll` queues more.
    func runTasks(poll: () -> Void) {
        tasks.append(contentsOf: backgroundTasks)
        backgroundTasks = []
        repeat {
            while !store.isBackedUp, let task = tasks.popFirst() { task() }
            poll()
        } while !tasks.isEmpty && !store.isBackedUp
    }

    func fireTimers(now: UInt64) {
        let due = timers.filter { $0.due <= now }
        timers.removeAll { $0.due <= now }
        for timer in due { timer.action() }
    }

    // MARK: Operations

    func enqueue(_ operation: Operation) {
        guard !operation.isQueued else { return }
        operation.isQueued = true
        tasks.append { [self] in
            operation.isQueued = false
            run(operation)
        }
    }

    func run(_ operation: Operation) {
        guard !operation.isFinished else { return }
        operation.changed = []
        do {
            try tree.transaction { try operation.body(operation) }
            finish(operation, nil)
        } catch is Operation.Blocked {
            return
        } catch let missing as RowsNotLoaded {
            operation.loads += 1
            store.whenLoaded(missing) { [self] in enqueue(operation) }
        } catch {
            finish(operation, error as? FileError ?? FileError(EIO, "\(error)"))
        }
    }

    /// Ends an operation, even one that waits.
    func finish(_ operation: Operation, _ error: FileError?) {
        guard !operation.isFinished else { return }
        operation.isFinished = true
        willComplete(operation)
        precondition(operation.requirements.isEmpty, "a finished operation still withholds rights")
        operation.done(error)
    }

    /// Passes the rows with these prefixes to `body`, a page at a time. Other events are handled between pages.
    func scan(
        _ prefixes: ArraySlice<Bytes>, from start: Bytes? = nil, at generation: UInt64? = nil,
        _ body: @escaping ([KeyValue], @escaping Completion) -> Void, then done: @escaping Completion
    ) {
        guard let prefix = prefixes.first else { return done(nil) }
        var page: (rows: [KeyValue], next: Bytes?) = ([], nil)
        let reading = Operation { [self] _ in
            page = try tree.page(from: start ?? prefix, prefix: prefix, limit: Self.pageRows, at: generation)
        } then: { [self] error in
            guard error == nil else { return done(error) }
            body(page.rows) { [self] error in
                guard error == nil else { return done(error) }
                scan(
                    page.next == nil ? prefixes.dropFirst() : prefixes, from: page.next, at: generation, body,
                    then: done)
            }
        }
        addBackgroundTask { [self] in run(reading) }
    }
}
