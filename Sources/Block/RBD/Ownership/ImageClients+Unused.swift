import Protocol
import RADOS
import Wire

/// Checks for commands that need an image to be unused.
extension ImageClients {
    /// Brings the image's client list up to date before an in-use check. Dead clients are dropped. A client that has just
    /// lost its connection, as happens when its gateway restarts, gets time to reconnect.
    package func refreshClients(of info: ImageInfo) async throws(RBDError) {
        try await dropDeadClients(of: info)
        if info.header.attachments.lastNumber > 0 {
            try await AttachmentRegistry(store).evictDetachedSessions(of: info)
        }
        if info.header.mirror != nil { _ = await evictMirrorReaders(among: try await store.watchers(of: info)) }
        for _ in 0..<2 * ImageLimits.returnSeconds {
            guard let owner = try await store.header(of: info.id, info.name)?.owner, owner.leftAt != 0,
                UInt64(store.now().seconds) < owner.leftAt + ImageLimits.returnSeconds,
                try await store.watchers(of: info).isEmpty
            else { return }
            await store.pause(.milliseconds(500))
        }
    }

    /// Blocklists the sessions with which another site copies an image, and returns the other watchers. That site
    /// continues later where it has stopped.
    private func evictMirrorReaders(among watchers: [Watcher]) async -> [Watcher] {
        var others: [Watcher] = []
        for watcher in watchers {
            let isOfPeer = watcher.name.hasPrefix(SiteConnections.clientKind + "@")
            if isOfPeer,
                (try? await store.pool.blocklist(watcher.client, seconds: ImageLimits.endedExclusionSeconds)) != nil
            {
                continue
            }
            others.append(watcher)
        }
        return others
    }

    /// Performs steps on an image's header, in a request that also checks that no client watches it. Throws EBUSY,
    /// naming the watchers. The watch `own` does not count.
    func performUnwatched(
        _ steps: [ObjectOperation], _ info: ImageInfo, but own: UInt64? = nil
    ) async throws(RBDError) {
        for _ in 0..<ImageLimits.attempts {
            do throws(RBDError) {
                if try await store.performGuarded(steps, on: info.headerObject, info.name) { return }
                break
            } catch { guard error.errno == Errno.busy else { throw error } }
            // The watcher may have gone in the meantime.
            try await requireNoWatchers(info.id, info.name, but: own)
        }
        throw .contended(store.displayName(info.name))
    }

    func requireNoWatchers(_ id: String, _ name: Name, but own: UInt64? = nil) async throws(RBDError) {
        let all = try await store.watchers(ofHeader: id, name).filter { $0.cookie != own }
        let watchers = try await liveWatchers(await evictMirrorReaders(among: all), ofHeader: id, name)
        guard !watchers.isEmpty else { return }
        let names = await describeWatchers(Array(watchers.prefix(4)), ofHeader: id, name)
        let more = watchers.count > 4 ? " and \(watchers.count - 4) more" : ""
        throw RBDError(
            errno: Errno.busy,
            "image '\(store.displayName(name))' is in use by \(names)\(more): close it there, or wait "
                + "\(ImageLimits.watchTimeoutMilliseconds / 1000) seconds if the client has crashed. 'rbd disconnect' "
                + "drops a client of a gateway")
    }
}
