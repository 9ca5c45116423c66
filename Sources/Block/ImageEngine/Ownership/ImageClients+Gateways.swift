import Protocol
import RADOS
import Storage
import Wire

/// The clients that use an image through gateways.
extension ImageClients {
    /// The clients of the image and of its snapshots. Gateways that do not answer within a second are left out.
    package func servedClients(of info: ImageInfo) async throws(RBDError) -> [ServedClients] {
        try await store.watchers(of: info).isEmpty ? [] : sendClientRequest(.list, about: info).map(\.served)
    }

    /// The operations of each session since it opened the image. Sessions that do not answer within a second, or whose
    /// release counts nothing, are left out.
    package func statistics(ofID id: String, _ name: Name) async throws(RBDError)
        -> [(client: UInt64, cookie: UInt64, statistics: ImageStatistics)]
    {
        let notice = ObjectOperation.notify(
            payload: ImageNaming.statisticsWanted, timeoutMilliseconds: UInt32(ImageLimits.statisticsMilliseconds))
        return try await store.queryIfExists([notice], on: ImageNaming.header(id), name, "the answers of its users") {
            try NotifyResult(decoding: $0.last ?? .empty).answers.compactMap { answer in
                (try? ImageStatistics(decoding: answer.payload)).map { (answer.client, answer.cookie, $0) }
            }
        } ?? []
    }

    /// Makes gateways close the connections of clients whose machines no longer answer. The watch `own` is the caller's.
    package func dropDeadClients(of info: ImageInfo, but own: UInt64? = nil) async throws(RBDError) {
        guard try await store.watchers(of: info).contains(where: { $0.cookie != own && !$0.isOfCeph }) else { return }
        _ = try await dropClientsAndWait(.dropDead, of: info)
    }

    /// Asks the gateways to drop clients. Then waits briefly until the sessions without remaining clients have ended.
    func dropClientsAndWait(_ request: ClientRequest, of info: ImageInfo) async throws(RBDError) -> [String] {
        let answers = try await sendClientRequest(request, about: info)
        let ending = answers.filter(\.served.isEnding).map(\.cookie)
        for _ in 0..<ImageLimits.commandPolls where !ending.isEmpty {
            guard try await store.watchers(of: info).contains(where: { ending.contains($0.cookie) }) else { break }
            await store.pause(.milliseconds(ImageLimits.noticePauseMilliseconds))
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
