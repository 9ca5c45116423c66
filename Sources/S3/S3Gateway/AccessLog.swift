import Glibc
import Synchronization

/// A file that gets one line for each request.
package final class AccessLog: Sendable {
    private let path: String
    private let report: @Sendable (String) -> Void
    private let state = Mutex<(descriptor: Int32, hasFailed: Bool)>((-1, false))

    package init(path: String, report: @escaping @Sendable (String) -> Void) {
        (self.path, self.report) = (path, report)
    }

    deinit { state.withLock { if $0.descriptor >= 0 { close($0.descriptor) } } }

    /// Opens the file, also after it was rotated. Returns the errno of a failure.
    package func reopen() -> Int32? {
        let descriptor = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NONBLOCK, 0o640)
        guard descriptor >= 0 else { return errno }
        state.withLock { state in
            if state.descriptor >= 0 { close(state.descriptor) }
            state = (descriptor, false)
        }
        return nil
    }

    /// Appends a line. If the write fails, the line is dropped, and requests are not affected.
    package func add(_ line: String) {
        let isFirstFailure = state.withLock { state in
            let hasFailed = write(state.descriptor, line + "\n", line.utf8.count + 1) <= line.utf8.count
            defer { state.hasFailed = hasFailed }
            return hasFailed && !state.hasFailed
        }
        if isFirstFailure { report("the access log \(path) loses lines: is its disk full?") }
    }
}
