import ImageFormat
import ObjectClass
import Protocol
import Wire

/// A client that has opened an image and not closed it, according to the header.
struct OpenClient {
    let cookie: UInt64
    var record: OpenHandleRecord
    /// The client's watch; nil if it has expired.
    let watcher: Watcher?

    var key: Bytes { ImageNaming.openHandleKey(cookie) }
    /// True for a Ceph client whose watch has expired.
    var isSilentCephClient: Bool { record.isOfCeph && watcher == nil }
}

extension ObjectContext {
    /// The clients that have this header's image open.
    func readOpenClients() throws(ClassFailure) -> [OpenClient] {
        let watchers = try watchers()
        var openings: [OpenClient] = []
        for entry in try omapEntries(prefix: ImageNaming.openHandlePrefix) {
            guard let cookie = UInt64(String(entry.key), radix: 16) else { continue }
            guard let record = try? OpenHandleRecord(decoding: entry.value) else { throw .errno(Errno.inputOutput) }
            let watcher = watchers.first { $0.client == record.client }
            openings.append(OpenClient(cookie: cookie, record: record, watcher: watcher))
        }
        return openings
    }
}
