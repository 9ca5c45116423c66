import Protocol
import RADOS
import Wire

/// Protects the snapshots of an image from late writes.
struct WriterFence: Sendable {
    private let store: ImageStore
    private var clients: ImageClients { ImageClients(store) }

    init(_ store: ImageStore) { self.store = store }

    /// Keeps sessions from changing the snapshots of an image that is about to be cloned: each writer confirms that it
    /// knows them, or is fenced and reopens the image. Ceph's clients are left alone, because they cannot reopen it.
    ///
    /// This needs no lease, so clones wait neither for each other nor for other commands.
    func endLateWrites(to info: ImageInfo) async throws(RBDError) {
        func isWriter(_ handle: OpenHandle) -> Bool { handle.mayHaveWritten && !handle.isOfCeph }
        guard store.actor == .user, await store.pool.level.supports(.reopenedSessions) else { return }
        do throws(RBDError) {
            guard try await clients.openHandles(of: info).contains(where: isWriter) else { return }
            let undone = "no clone of '\(store.displayName(info.name))' was made"
            let silent = try await clients.notifyWriters(of: info, for: nil, nil, undone: undone, awaiting: isWriter)
            guard !silent.isEmpty else { return }
            try await clients.allowReopening(silent, of: info)
            try await SessionFence(store).fence(silent, of: info)
        } catch {
            // A key that may only read the parent may still clone it.
            guard [Errno.notPermitted, Errno.accessDenied].contains(error.errno) else { throw error }
        }
    }
}
