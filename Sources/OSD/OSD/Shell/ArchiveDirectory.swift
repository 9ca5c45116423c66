import Dispatch
import Glibc
import MapArchive
import Synchronization
import Wire

/// The files of an OSD's archive of maps; see `ArchiveFormat`. They are beside the store, so that they can be read and
/// copied while the OSD runs. Updates are written on another thread.
package final class ArchiveDirectory: Sendable {
    private struct State {
        /// What is not on disk yet.
        var pending: MapRecorder.Update?
        /// The length of the history that this process has written.
        var length = 0
        /// Why the last write has failed.
        var failure: OSDError?
    }

    private let parent: String
    private let path: String
    private let state = Mutex(State())
    private let queue = DispatchQueue(label: "osd.archive")

    /// The archive in the directory of an OSD.
    package init(in directory: String) { (parent, path) = (directory, "\(directory)/\(ArchiveFormat.directory)") }

    // MARK: Reading

    package func readHistory() throws(OSDError) -> MapHistory {
        // In this order, because a running OSD writes the history first.
        guard let newest = try read("newest"), let history = try read("history") else {
            throw OSDError("\(parent) has no archive of maps, which OSDs write from level 12 on", status: ENOENT)
        }
        do throws(WireError) { return try MapHistory(history: history, newest: newest) } catch {
            throw OSDError("\(path): \(error)")
        }
    }

    /// Nil if there is none, or it is damaged.
    func readHead() -> ArchiveHead? { (try? read("newest")).flatMap { try? ArchiveHead(file: $0) } }

    /// The newest generation of monitors that the OSD has met. The head has a second copy, once the OSD has served.
    package func readGeneration() -> MonitorGeneration? {
        let value = (try? read("generation")).flatMap { ArchiveFormat.values(in: $0).first }
        return value.flatMap { try? MonitorGeneration(decoding: $0) } ?? readHead()?.generation
    }

    /// Nil if the file does not exist.
    private func read(_ name: String) throws(OSDError) -> Bytes? {
        let file = open("\(path)/\(name)", O_RDONLY | O_CLOEXEC)
        if file < 0, errno == ENOENT { return nil }
        guard file >= 0 else { throw failure("read", name) }
        defer { close(file) }
        var (bytes, piece) = ([UInt8](), [UInt8](repeating: 0, count: 1 << 16))
        while true {
            let count = Glibc.read(file, &piece, piece.count)
            guard count >= 0 else { throw failure("read", name) }
            if count == 0 { return Bytes(bytes) }
            bytes += piece[..<count]
        }
    }

    // MARK: Writing

    /// Durable when this returns.
    func write(_ generation: MonitorGeneration) throws(OSDError) {
        try replace("generation", with: ArchiveFormat.frame(generation.encoded))
    }

    /// Begins to write the update, with what earlier failures have left. Waits for that at most for this time, so that a
    /// hanging disk does not stop the caller.
    func write(_ update: MapRecorder.Update?, waiting milliseconds: Int) {
        if let update { state.withLock { $0.pending = Self.join($0.pending, update) } }
        let done = DispatchSemaphore(value: 0)
        queue.async { [self] in
            writePending()
            done.signal()
        }
        if milliseconds > 0 { _ = done.wait(timeout: .now() + .milliseconds(milliseconds)) }
    }

    /// Why the last write has failed; nil if it has succeeded.
    var lastFailure: OSDError? { state.withLock { $0.failure } }

    private static func join(_ earlier: MapRecorder.Update?, _ later: MapRecorder.Update) -> MapRecorder.Update {
        var update = later
        update.frames = (earlier?.frames ?? []) + later.frames
        return update
    }

    private func writePending() {
        let (pending, length) = state.withLock { ($0.pending.take(), $0.length) }
        guard let update = pending else { return }
        let frames = Bytes(joining: update.frames)
        do throws(OSDError) {
            if length == 0 {
                try replace("history", with: frames)
            } else if !frames.isEmpty {
                try write(frames, to: "history", at: length)
            }
            try replace("newest", with: update.head.file)
            state.withLock { ($0.length, $0.failure) = (length + frames.count, nil) }
        } catch {
            state.withLock { state in
                (state.pending, state.failure) = (state.pending.map { Self.join(update, $0) } ?? update, error)
            }
        }
    }

    private func replace(_ name: String, with bytes: Bytes) throws(OSDError) {
        if mkdir(path, 0o755) == 0 {
            inheritOwner(path)
            try flush(parent)
        }
        try write(bytes, to: name + ".new", at: 0)
        guard rename("\(path)/\(name).new", "\(path)/\(name)") == 0 else { throw failure("write", name) }
        try flush(path)
    }

    /// An offset of 0 begins a new file.
    private func write(_ bytes: Bytes, to name: String, at offset: Int) throws(OSDError) {
        let flags = O_WRONLY | O_CLOEXEC | O_NOFOLLOW | (offset == 0 ? O_CREAT | O_TRUNC : 0)
        let file = open("\(path)/\(name)", flags, 0o644)
        guard file >= 0 else { throw failure("write", name) }
        defer { close(file) }
        if offset == 0 { inheritOwner("\(path)/\(name)") }
        var done = 0
        while done < bytes.count {
            let count = bytes[done..<bytes.count].withUnsafeBytes {
                pwrite(file, $0.baseAddress, $0.count, off_t(offset + done))
            }
            guard count > 0 else { throw failure("write", name) }
            done += count
        }
        guard fdatasync(file) == 0 else { throw failure("write", name) }
    }

    /// What root creates must remain usable for the service.
    private func inheritOwner(_ file: String) {
        var status = stat()
        if geteuid() == 0, stat(parent, &status) == 0 { _ = lchown(file, status.st_uid, status.st_gid) }
    }

    private func flush(_ directory: String) throws(OSDError) {
        let descriptor = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw failure("write", "") }
        defer { close(descriptor) }
        guard fsync(descriptor) == 0 else { throw failure("write", "") }
    }

    private func failure(_ action: String, _ name: String) -> OSDError {
        let code = errno
        return OSDError("cannot \(action) \(path)/\(name): \(String(cString: strerror(code)))", status: code)
    }
}
