import Protocol
import RADOS
import Wire

/// Protects the snapshots of an image from late writes.
struct WriterFence: Sendable {
    private let images: Images

    init(_ images: Images) { self.images = images }

    /// Keeps sessions from changing the snapshots of an image that is about to be cloned: each writer confirms that it
    /// knows them, or is fenced and reopens the image. Ceph's clients are left alone, because they cannot reopen it.
    ///
    /// This needs no lease, so clones wait neither for each other nor for other commands.
    func endLateWrites(to info: ImageInfo) async throws(RBDError) {
        func isWriter(_ handle: Images.OpenHandle) -> Bool { handle.mayHaveWritten && !handle.isOfCeph }
        guard images.actor == .user, await images.pool.level.supports(.reopenedSessions) else { return }
        do throws(RBDError) {
            guard try await images.openHandles(of: info).contains(where: isWriter) else { return }
            let undone = "no clone of '\(images.displayName(info.name))' was made"
            let silent = try await images.notifyWriters(of: info, for: nil, nil, undone: undone, awaiting: isWriter)
            guard !silent.isEmpty else { return }
            try await images.allowReopening(silent, of: info)
            try await SessionFence(images).fence(silent, of: info)
        } catch {
            // A key that may only read the parent may still clone it.
            guard [Errno.notPermitted, Errno.accessDenied].contains(error.errno) else { throw error }
        }
    }
}
