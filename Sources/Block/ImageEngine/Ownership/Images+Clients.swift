import Protocol
import RADOS
import Storage
import Wire

/// The clients that use an image through gateways.
extension Images {
    /// The clients of the image and of its snapshots. Gateways that do not answer within a second are left out.
    package func servedClients(of info: ImageInfo) async throws(RBDError) -> [ServedClients] {
        try await watchers(of: info).isEmpty ? [] : sendClientRequest(.list, about: info).map(\.served)
    }

    /// Makes gateways close the connections of clients whose machines no longer answer. The watch `own` is the caller's.
    package func dropDeadClients(of info: ImageInfo, but own: UInt64? = nil) async throws(RBDError) {
        guard try await watchers(of: info).contains(where: { $0.cookie != own && !$0.isOfCeph }) else { return }
        _ = try await dropClientsAndWait(.dropDead, of: info)
    }

    /// Makes gateways close the connections of one client to an image or its snapshots. `client` is a name that
    /// `users(of:)` returns, an address without the port, or a process id. Returns the names of the clients that were
    /// dropped, and throws ENOENT if there are none.
    @discardableResult
    public func dropClient(_ client: String, of name: Name) async throws(RBDError) -> [String] {
        guard (1...OwnershipLimits.maxPeerOrSeatBytes).contains(client.utf8.count) else {
            throw .invalid("'\(ImageSpec.displayName(client))' is not a client: give one as 'rbd status' names it")
        }
        let dropped = try await dropClientsAndWait(.drop(client), of: try await info(name))
        guard !dropped.isEmpty else {
            throw RBDError(
                errno: Errno.noEntry,
                "no gateway has reported the client '\(ImageSpec.displayName(client))' of image '\(displayName(name))': see "
                    + "'rbd status'. Gateways before release 0.11 drop no clients")
        }
        return dropped
    }

    /// Asks the gateways to drop clients. Then waits briefly until the sessions without remaining clients have ended.
    private func dropClientsAndWait(_ request: ClientRequest, of info: ImageInfo) async throws(RBDError) -> [String] {
        let answers = try await sendClientRequest(request, about: info)
        let ending = answers.filter(\.served.isEnding).map(\.cookie)
        for _ in 0..<ImageLimits.commandPolls where !ending.isEmpty {
            guard try await watchers(of: info).contains(where: { ending.contains($0.cookie) }) else { break }
            await pause(.milliseconds(ImageLimits.noticePauseMilliseconds))
        }
        return answers.flatMap { $0.served.clients.map(\.name) }
    }

    private func sendClientRequest(
        _ request: ClientRequest, about info: ImageInfo
    ) async throws(RBDError) -> [(cookie: UInt64, served: ServedClients)] {
        let result = try await notify(
            info.id, info.name, request.payload, milliseconds: ImageLimits.statisticsMilliseconds)
        return result.answers.compactMap { answer in
            (try? ServedClients(decoding: answer.payload)).map { (answer.cookie, $0) }
        }
    }
}
