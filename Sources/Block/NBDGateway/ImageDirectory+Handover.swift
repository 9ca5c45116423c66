import NBD
import NIOCore
import RADOS
import RBD
import Wire

/// Each session of the predecessor continues as a session of its own, so a displaced client never joins a writer's.
extension ImageDirectory: ResumableDirectory {
    package func willHandOver() {
        gateway.willHandOver()
        willStop()
        use.liftRateLimits()
    }

    package func unansweredChanges(of export: ImageExport) -> [UnansweredChange] { export.unansweredChanges }

    package func handoverState(of export: ImageExport) async -> Bytes? {
        try? await export.image.loop.submit { export.handOver()?.encoded }.get()
    }

    package func resume(
        _ state: Bytes, for clients: [ConnectionOrigin], until deadline: NIODeadline
    ) -> Task<ImageExport, any Error> {
        let handed: HandedExport
        do { handed = try HandedExport(decoding: state) } catch { return Task { throw error } }
        let opening = Task { () async throws -> ImageExport in
            while true {
                do { return try await open(handed, for: clients, until: deadline) } catch {
                    let failure = Self.failure(error)
                    guard failure.kind == .unavailable, .now() < deadline else { throw failure }
                }
                try await Task.sleep(for: .milliseconds(ImageLimits.retryMilliseconds))
            }
        }
        let ended = Task { _ = await opening.result }
        resumptions.withLock { $0[handed.identity, default: []].append(ended) }
        return opening
    }

    private func open(
        _ handed: HandedExport, for clients: [ConnectionOrigin], until deadline: NIODeadline
    ) async throws -> ImageExport {
        var (requests, keys) = ([(found: FoundImage, peer: String)](), Set<ImageExport.Key>())
        let byName = Dictionary(grouping: clients) { Name($0.export) }
        for (name, clients) in byName.sorted(by: { $0.key.text < $1.key.text }) {
            let found = try await handed.find(as: name.text, in: cluster, defaultPool: defaultPool, policy)
            for client in clients {
                requests.append((found, client.peer))
                keys.insert(await key(of: found, for: client.peer, isWritable: handed.isWritable))
            }
        }
        // Devices have joined this session before the cluster reached level 12.
        if keys.count > 1 {
            keys = Set(
                keys.map {
                    var key = $0
                    key.writer?.sharedDevice = nil
                    return key
                })
        }
        guard let (found, peer) = requests.first, let key = keys.first, keys.count == 1 else {
            throw OpenFailure(.refused, "its connections no longer count as one writer")
        }
        let export = try await open(found, key, for: peer, checksForUsers: false)
        do {
            try await export.succeed(handed.session, until: deadline)
        } catch {
            await export.close()
            throw OpenFailure(.refused, "\(error)")
        }
        for request in requests { await prepare(export, for: request.peer, request.found) }
        await disks.add(export, key, users: clients.count)
        return export
    }
}
