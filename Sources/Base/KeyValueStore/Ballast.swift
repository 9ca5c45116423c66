import Glibc
import Synchronization

/// A space reserve: a preallocated file that shrinks when a write finds the file system full.
///
/// RocksDB must never get ENOSPC: Debian's build has assertions, and one of them ends the process if a small file
/// cannot be written. So each writer reserves space first (`require`), and the file shrinks by the shortfall.
///
/// Other stores on the file system do the same. Until they have written their data, this store does not use their
/// reserved space, either for writes or for its ballast file.
///
/// May be used by several threads.
package final class Ballast: Sendable {
    private struct State {
        var size: Int
        /// The size that the file should have.
        var target = 0
        /// A writer is about to use its reserved space, so the ballast must not grow into it.
        var hasPendingWrite = false
    }

    private let directory: String
    private let path: String
    private let claims: SpaceClaims
    private let state: Mutex<State>

    /// Extra space beyond each reservation: for file names, the manifest and the options.
    static let marginBytes = 256 << 10
    /// The file shrinks by multiples of this, since only whole blocks of the file system become free.
    private static let stepBytes = 64 << 10

    /// For writers in `directory`. An existing file is used.
    package init(directory: String) {
        self.directory = directory
        claims = SpaceClaims(directory: directory)
        path = directory + "/ballast"
        var info = stat()
        let size = stat(path, &info) == 0 ? Int(info.st_size) : 0
        state = Mutex(State(size: size, target: size))
    }

    /// The free bytes of the file system, excluding the ballast and the space that other stores have reserved; nil if
    /// unknown.
    var available: Int? {
        // Read the other stores' reservations last: a store reserves space for a table before it frees that space.
        free.map { max(0, $0 - claims.bytesClaimedByOthers) }
    }

    /// Waits briefly until this much space is available, as expected after files were removed. A child process that was
    /// just forked keeps those files open until it calls exec. After that, any store may claim their space.
    func waitForFreeSpace(for bytes: Int) {
        for _ in 0..<50 where available.map({ $0 < bytes }) ?? false { usleep(2000) }
    }

    private var free: Int? {
        var info = statvfs()
        return statvfs(directory, &info) == 0 ? Int(info.f_bavail) * Int(info.f_frsize) : nil
    }

    /// Ensures that `bytes` and a margin can be written, and shrinks the ballast if necessary. The ballast does not
    /// grow back until `endReservation` is called. Only one writer may hold a reservation at a time.
    package func require(_ bytes: Int) throws(KeyValueError) {
        let needed = bytes + Self.marginBytes
        state.withLock { state in
            state.hasPendingWrite = true
            // Reserve before checking the free space: if two stores ask at once, at least one sees the other.
            claims.claim(needed)
            var space = available
            // Retry, in case another process takes the freed space first.
            for _ in 0..<4 {
                guard state.size > 0, let found = space, found < needed else { return }
                let steps = (needed - found + Self.stepBytes - 1) / Self.stepBytes
                resize(&state, to: max(0, state.size - steps * Self.stepBytes))
                // Other stores have by now written part of their reservations, which the free space already reflects.
                // Do not subtract that part twice.
                space = free
            }
        }
        guard free.map({ $0 >= needed }) ?? true else {
            throw KeyValueError(
                "metadata store: no space left for \(needed) bytes on the file system of \(directory): free some")
        }
    }

    /// Sets the file's target size. The file grows as far as space allows now, and further on each call of
    /// `endReservation`. Returns the shortfall.
    package func hold(_ bytes: Int) -> Int {
        state.withLock { $0.target = bytes }
        regrow()
        return missing
    }

    /// Bytes by which the file is below its target size.
    package var missing: Int { state.withLock { max(0, $0.target - $0.size) } }

    /// Ends the reservation, whether it was used or not, and lets the ballast grow back.
    package func written() {
        state.withLock { $0.hasPendingWrite = false }
        regrow()
    }

    /// Grows the ballast back as far as space allows, unless a writer is about to write.
    private func regrow() {
        state.withLock { state in
            guard !state.hasPendingWrite else { return }
            defer { claims.claim(0) }
            if state.size > state.target { return resize(&state, to: state.target) }
            let missing = state.target - state.size
            guard missing > 0 else { return }
            claims.claim(missing)
            guard let available else { return }
            // The ballast has priority over everything else. The margin is for writes that are too small to be
            // reserved.
            let more = min(missing, available - 2 * Self.marginBytes)
            if more > 0 { resize(&state, to: state.size + more) }
        }
    }

    private func resize(_ state: inout State, to size: Int) {
        guard size > 0 else {
            unlink(path)
            state.size = 0
            return
        }
        let descriptor = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { return }
        defer { close(descriptor) }
        if size < state.size {
            if ftruncate(descriptor, off_t(size)) == 0 { state.size = size }
        } else if posix_fallocate(descriptor, 0, off_t(size)) == 0 {
            state.size = size
        } else {
            ftruncate(descriptor, off_t(state.size))
        }
    }
}
