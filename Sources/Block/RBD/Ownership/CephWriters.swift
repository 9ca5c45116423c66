import Protocol
import RADOS
import Wire

/// Gives Ceph's clients time to answer before a job takes a snapshot.
///
/// A snapshot blocklists a writer that is silent. A gateway then reopens the image, but a client of Ceph loses all its
/// images until it is restarted.
package struct CephWriters: Sendable {
    private let store: ImageStore

    /// How long a silent writer is waited for. A dead one delays one job by this time.
    package static let graceSeconds = 300
    private static let pollMilliseconds = 1000

    package init(_ store: ImageStore) { self.store = store }

    /// Returns when all of Ceph's clients that may write to the images have answered, or after `graceSeconds`. This
    /// holds no lease, so another client can take an image over meanwhile. `onWait` gets a message if the wait begins.
    package func awaitAnswers(for infos: [ImageInfo], onWait: (String) -> Void = { _ in }) async throws(RBDError) {
        var waited = 0
        while waited < Self.graceSeconds * 1000, !Task.isCancelled {
            var silent: (info: ImageInfo, isWatching: Bool)?
            for info in infos where silent == nil { silent = try await silentWriter(of: info).map { (info, $0) } }
            guard let silent else { return }
            if waited == 0 {
                onWait(
                    "a client of Ceph that writes to '\(store.displayName(silent.info.name))' does not answer: it is "
                        + "blocklisted if it stays silent for \(Self.graceSeconds / 60) minutes")
            }
            await store.pause(.milliseconds(Self.pollMilliseconds))
            waited += Self.pollMilliseconds + (silent.isWatching ? ImageLimits.noticeMilliseconds : 0)
        }
        if Task.isCancelled { throw RBDError(errno: Errno.canceled, "the wait for a client of Ceph was interrupted") }
    }

    /// Nil if no writer is silent. Otherwise, whether a watcher has delayed the notification.
    private func silentWriter(of info: ImageInfo) async throws(RBDError) -> Bool? {
        guard let header = try await store.header(of: info.id, info.name) else { return nil }
        let clients = ImageClients(store)
        var writers = header.owner.flatMap { $0.isOfCeph ? [$0.client] : nil } ?? []
        if !header.hasExclusiveLock {
            writers += try await clients.openHandles(of: info).filter { $0.isOfCeph && $0.mayHaveWritten }.map(\.client)
        }
        guard !writers.isEmpty else { return nil }
        let result = try await clients.notify(info.id, info.name, milliseconds: ImageLimits.noticeMilliseconds)
        for writer in writers where !result.answers.contains(where: { $0.client == writer }) {
            if await !store.pool.isBlocklisted(writer) { return !result.missed.isEmpty }
        }
        return nil
    }
}
