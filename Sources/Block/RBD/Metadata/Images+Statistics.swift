import Protocol
import RADOS
import Storage
import Wire

/// How much images are used. Each client that has an image open counts its own operations, and reports them when it is
/// asked through its watch. So nothing is counted twice, and the OSDs do no extra work.
extension Images {
    /// One session of a client that has an image open.
    public struct Opening: Hashable, Sendable {
        /// The client instance, and its watch cookie.
        public var client: UInt64
        public var cookie: UInt64
    }

    /// The operations on an image by each client that has it open, since it opened it. Clients that do not reply within
    /// a second, or whose release counts nothing, are omitted. The result is empty if the image does not exist.
    public func statistics(ofID id: String, _ name: Name) async throws(RBDError) -> [Opening: ImageStatistics] {
        let reports = try await ImageClients(store).statistics(ofID: id, name)
        return Dictionary(reports.map { (Opening(client: $0.client, cookie: $0.cookie), $0.statistics) }) { $1 }
    }

    /// The images in the directory with their ids, in the order of their names.
    public func identities() async throws(RBDError) -> [(name: Name, id: String)] {
        try await store.identities()
    }

    /// The operations on each image of the pool that is open somewhere.
    public func statistics() async throws(RBDError) -> [(name: Name, openings: [Opening: ImageStatistics])] {
        try await identities().concurrentMap { image async throws(RBDError) in
            (image.name, try await statistics(ofID: image.id, image.name))
        }.filter { !$0.openings.isEmpty }
    }

    /// When the header of an image last changed: when the image was opened or closed, or when a command used it.
    public func changed(_ info: ImageInfo) async throws(RBDError) -> Timestamp {
        try await store.headerModificationTime(info)
    }
}
