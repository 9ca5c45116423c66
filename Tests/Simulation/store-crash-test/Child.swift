@preconcurrency import Glibc

/// A child process that writes, and its output.
struct Child {
    private let process: pid_t
    private let output: Int32

    /// Starts `store-crash-test write` on the directory.
    init(_ directory: String, seed: UInt64, variant: Variant, withoutRing: Bool) throws {
        var ends: [Int32] = [0, 0]
        guard pipe(&ends) == 0 else { throw Failure("no pipe") }
        for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_adddup2(&actions, ends[1], STDOUT_FILENO)
        let command =
            ["store-crash-test", "write", directory, "--seed", "\(seed)", "--variant", variant.rawValue]
            + (withoutRing ? ["--threads"] : [])
        var arguments: [UnsafeMutablePointer<CChar>?] = command.map { strdup($0) } + [nil]
        defer { for argument in arguments { free(argument) } }
        var pid = pid_t()
        let result = posix_spawn(&pid, "/proc/self/exe", &actions, nil, &arguments, environ)
        close(ends[1])
        guard result == 0 else {
            close(ends[0])
            throw Failure("cannot start a child: \(String(cString: strerror(result)))")
        }
        process = pid
        output = ends[0]
    }

    /// Waits until it has written something, or has ended.
    func awaitFirstOutput() {
        var descriptor = pollfd(fd: output, events: Int16(POLLIN), revents: 0)
        while Glibc.poll(&descriptor, 1, 30_000) < 0 && errno == EINTR {}
    }

    /// Kills it after a delay. Returns the last transaction that it reported as acknowledged.
    func kill(afterMilliseconds delay: Int) -> UInt64? {
        // The time is meant to be random, so this really sleeps.
        usleep(UInt32(delay) * 1000)
        Glibc.kill(process, SIGKILL)
        var status: Int32 = 0
        while waitpid(process, &status, 0) < 0 && errno == EINTR {}
        // Its output is still in the pipe; a full pipe would have blocked it, without losing anything.
        var text: [UInt8] = []
        var part = [UInt8](repeating: 0, count: 65536)
        while true {
            let count = read(output, &part, part.count)
            if count < 0 && errno == EINTR { continue }
            guard count > 0 else { break }
            text += part[..<count]
        }
        close(output)
        let lines = text.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: true)
        // A partial last line is ignored.
        let whole = text.last == UInt8(ascii: "\n") ? lines[...] : lines.dropLast()
        return whole.last.flatMap { UInt64(String(decoding: $0, as: UTF8.self)) }
    }
}
