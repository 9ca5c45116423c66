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
        let query = ObjectOperation.notify(
            payload: ImageNaming.statisticsWanted, timeoutMilliseconds: UInt32(ImageLimits.statisticsMilliseconds))
        do {
            let outputs = try await pool.perform([query], on: ImageNaming.header(id))
            var found: [Opening: ImageStatistics] = [:]
            for answer in try NotifyResult(decoding: outputs.last ?? .empty).answers {
                guard let statistics = try? ImageStatistics(decoding: answer.payload) else { continue }
                found[Opening(client: answer.client, cookie: answer.cookie)] = statistics
            }
            return found
        } catch let error as RADOSError {
            if error.errno == Errno.noEntry, error.isAnswer { return [:] }
            throw RBDError(error, displayName(name))
        } catch {
            throw RBDError(
                errno: Errno.inputOutput,
                "image '\(displayName(name))': the answers of its users cannot be read: \(error)")
        }
    }

    /// The images in the directory with their ids, in the order of their names.
    public func identities() async throws(RBDError) -> [(name: Name, id: String)] {
        let prefix = ImageNaming.nameKey("")
        return try await entries(of: ImageNaming.directory, prefix: prefix, "the directory of pool '\(pool.name)'") {
            entry throws(WireError) in
            var value = ByteReader(entry.value)
            return (Name(String(entry.key[prefix.count..<entry.key.count])), try value.readString(atMost: 64))
        }
    }

    /// The operations on each image of the pool that is open somewhere.
    public func statistics() async throws(RBDError) -> [(name: Name, openings: [Opening: ImageStatistics])] {
        try await identities().concurrentMap { image async throws(RBDError) in
            (image.name, try await statistics(ofID: image.id, image.name))
        }.filter { !$0.openings.isEmpty }
    }
}
