@preconcurrency import Glibc

/// Writes text immediately, even to a file or a pipe.
package enum Terminal {
    /// Writes to standard output. If that fails, the program exits, because a partial result is useless. A broken pipe
    /// is ignored, because the reader no longer needs the output.
    @Sendable package static func show(_ text: String) {
        guard let failure = write(text, to: STDOUT_FILENO), failure != EPIPE else { return }
        printError("nacre: cannot write to standard output: \(String(cString: strerror(failure)))\n")
        exit(failure)
    }

    /// Ends the process without running the static destructors of C++ libraries. The threads of RocksDB or librados may
    /// still use those objects, and would crash.
    package static func exit(_ status: Int32) -> Never {
        fflush(stdout)
        _exit(status)
    }

    /// Writes to standard error.
    @Sendable package static func printError(_ text: String) { write(text, to: STDERR_FILENO) }

    /// True when standard error is a terminal.
    static var isStderrTerminal: Bool { isatty(STDERR_FILENO) == 1 }

    /// Returns the errno if not everything was written.
    @discardableResult package static func write(_ text: String, to descriptor: Int32) -> Int32? {
        var text = text
        return text.withUTF8 { bytes -> Int32? in
            var rest = UnsafeRawBufferPointer(bytes)
            while !rest.isEmpty {
                let count = Glibc.write(descriptor, rest.baseAddress, rest.count)
                if count < 0, errno == EINTR { continue }
                guard count > 0 else { return errno }
                rest = UnsafeRawBufferPointer(rebasing: rest[count...])
            }
            return nil
        }
    }
}
