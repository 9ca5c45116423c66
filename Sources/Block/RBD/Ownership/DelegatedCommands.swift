import Protocol
import RADOS
import Synchronization
import Wire

/// Executes the commands that librbd forwards to the owner of an image, such as `rbd snap create` and `rbd resize`.
private final class DelegatedCommands: Sendable {
    private enum Progress { case running, ended(errno: Int32) }

    /// The latest commands by their ids, the oldest first. A client repeats a command until it is notified of the
    /// result.
    private let known = Mutex<[(id: Bytes, progress: Progress)]>([])

    private static let maxKnownCommands = 256

    /// Starts a command on the image with this id, unless it was started before. Notifies the watchers when it has
    /// ended.
    func startIfNew(_ command: DelegatedCommand, on id: String, in images: Images) {
        let before = known.withLock { known -> Progress? in
            if let entry = known.first(where: { $0.id == command.id }) { return entry.progress }
            known.append((command.id, .running))
            if known.count > Self.maxKnownCommands { known.removeFirst() }
            return nil
        }
        if case .running? = before { return }
        Task {
            let errno = if case .ended(let errno)? = before { errno } else { await run(command, on: id, in: images) }
            let notice = ObjectOperation.notify(
                payload: command.completion(errno: errno), timeoutMilliseconds: UInt32(ImageLimits.noticeMilliseconds))
            _ = try? await images.store.pool.perform([notice], on: ImageNaming.header(id))
        }
    }

    private func run(_ command: DelegatedCommand, on id: String, in images: Images) async -> Int32 {
        var errno: Int32 = 0
        do throws(RBDError) { try await images.perform(command.kind, on: id) } catch { errno = error.errno }
        // librbd would retry these errors forever.
        if errno == Errno.timedOut || errno == Errno.notSupported { errno = Errno.busy }
        known.withLock { [errno] known in
            if let index = known.firstIndex(where: { $0.id == command.id }) {
                known[index].progress = .ended(errno: errno)
            }
        }
        return errno
    }
}

extension Images {
    fileprivate func perform(_ command: DelegatedCommand.Kind, on id: String) async throws(RBDError) {
        guard let name = try await name(of: id) else { throw .notFound(id) }
        switch command {
        case .flatten: try await flatten(name)
        case .resize(let size, let mayShrink): try await resize(name, to: size, allowShrink: mayShrink)
        case .createSnapshot(let snapshot): try await createSnapshot(snapshot, of: name)
        case .rename(let other): try await rename(name, to: other)
        case .sparsify(let grain): try await sparsify(name, grain: max(ImageLimits.sparseBlock, Int(clamping: grain)))
        case .setMetadata(let key, let value):
            if let value {
                try await setMetadata(key, to: value, of: name)
            } else {
                try await removeMetadata(key, of: name)
            }
            try await notifySettingsChanged(name)
        }
    }
}

extension ImageSession {
    /// From now on, this session carries out librbd's commands while it owns the image. Must be called on the loop.
    package func enableDelegatedCommands() {
        let commands = DelegatedCommands()
        onCommand = { [unowned self] command in commands.startIfNew(command, on: info.id, in: images) }
    }
}
