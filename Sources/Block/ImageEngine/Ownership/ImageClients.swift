import Protocol
import RADOS
import Storage
import Wire

/// A session that the header of an image records.
package struct OpenHandle: Sendable {
    package var key: Bytes
    package var record: OpenHandleRecord
    /// The watch with which the client opened the image; nil once it has expired.
    package var watcher: Watcher?

    init(_ entry: KeyValue, among watchers: [Watcher]) throws(WireError) {
        let record = try OpenHandleRecord(decoding: entry.value)
        (key, self.record) = (entry.key, record)
        watcher = watchers.first { $0.client == record.client && ImageNaming.openHandleKey($0.cookie) == entry.key }
    }

    package var client: UInt64 { record.client }
    package var mayHaveWritten: Bool { record.mayHaveWritten }
    package var isOfCeph: Bool { record.isOfCeph }
    /// The users of the image through this session.
    var peers: [String] { isOfCeph ? [] : record.peers }

    /// False for a Ceph client that must own the image before it writes. An owner is blocklisted separately.
    func needsBlocklisting(of header: ImageHeader) -> Bool { !isOfCeph || !header.hasExclusiveLock }
}

/// Lists, notifies and blocklists the clients of an image.
///
/// A client whose watch has expired may only have been suspended, with requests in transit. So the header names the
/// client instance of each session that was not closed, whether its watch is still valid or not.
package struct ImageClients: Sendable {
    package let store: ImageStore

    package init(_ store: ImageStore) { self.store = store }

    // MARK: Notifying writers

    /// Notifies all possible writers that the header has changed, and waits until each has applied the change and
    /// completed its earlier requests. Returns the writers that have not confirmed this and whose watches have expired.
    /// They are dead, or suspended with requests in transit.
    ///
    /// Throws ETIMEDOUT, naming a live client that does not reply. `undone` describes the state in that case.
    package func notifyWriters(
        of info: ImageInfo, for lease: ChangeLease?, _ progress: Progress?, undone: String,
        awaiting isAwaited: (OpenHandle) -> Bool = { _ in true }
    ) async throws(RBDError) -> [OpenHandle] {
        var waited = 0
        while true {
            try await lease?.renewIfDue(info.name)
            let replies = try await notifyHeaderChanged(of: info)
            let unaware = try await openHandles(of: info).filter(isAwaited).filter {
                !replies.aware.contains($0.key) && !($0.watcher?.isOfCeph == true && replies.heard.contains($0.key))
            }
            // A client that has opened the image or reconnected since has a watch, and is notified in the next round.
            let awaited = unaware.compactMap(\.watcher)
            guard !awaited.isEmpty else { return unaware }
            guard let one = try await liveWatchers(awaited, ofHeader: info.id, info.name).first else { continue }
            guard waited < ImageLimits.openersMilliseconds else {
                let user = await describeWatchers([one], ofHeader: info.id, info.name)
                throw RBDError(
                    errno: Errno.timedOut,
                    "\(undone): \(user) has the image open and does not answer: end it, or try again"
                )
            }
            progress?(UInt64(waited), UInt64(ImageLimits.openersMilliseconds) + 1)
            if replies.haveAllReplied {
                await store.pause(.milliseconds(ImageLimits.noticePauseMilliseconds))
                waited += ImageLimits.noticePauseMilliseconds
            } else {
                waited += ImageLimits.noticeMilliseconds
            }
        }
    }

    /// Notifies all watchers that the header has changed, and waits briefly for replies. Returns the header keys of the
    /// clients that have applied the change, and of all clients that replied.
    @discardableResult
    package func notifyHeaderChanged(
        of info: ImageInfo, with payload: Bytes = ImageNaming.headerChanged
    ) async throws(RBDError) -> (aware: Set<Bytes>, heard: Set<Bytes>, haveAllReplied: Bool) {
        let result = try await notify(info.id, info.name, payload, milliseconds: ImageLimits.noticeMilliseconds)
        // A client that is still opening the image replies with an empty payload.
        let aware = result.answers.filter { $0.payload == ImageNaming.headerChanged }
        func keys(_ answers: [NotifyResult.Answer]) -> Set<Bytes> {
            Set(answers.map { ImageNaming.openHandleKey($0.cookie) })
        }
        return (keys(aware), keys(result.answers), result.missed.isEmpty)
    }

    /// Notifies all watchers, by default to reread the header, and returns which of them replied.
    package func notify(
        _ id: String, _ name: Name, _ payload: Bytes = ImageNaming.headerChanged, milliseconds: Int
    ) async throws(RBDError) -> NotifyResult {
        let notice = ObjectOperation.notify(payload: payload, timeoutMilliseconds: UInt32(milliseconds))
        return try await store.query([notice], on: ImageNaming.header(id), name, "the answers of its watchers") {
            try NotifyResult(decoding: $0.first ?? .empty)
        }
    }

    // MARK: Blocklisting clients

    /// Blocklists these clients. Requests that have arrived by then are done before anything that this command does
    /// afterwards. Ceph clients that only read are left alone, because they would lose all their other images, too.
    package func blocklist(_ openHandles: [OpenHandle], of info: ImageInfo, for lease: ChangeLease)
        async throws(RBDError)
    {
        for client in Set(openHandles.filter { $0.needsBlocklisting(of: info.header) }.map(\.client)).sorted() {
            try await lease.renewIfDue(info.name)
            try await blocklist(client, by: lease.client, info.name)
        }
    }

    /// Blocklists a client instance, unless it is our own (`own`).
    package func blocklist(_ client: UInt64, by own: UInt64, _ name: Name) async throws(RBDError) {
        // This client's earlier requests execute before its new ones anyway.
        guard client != own else { return }
        do {
            try await store.pool.blocklist(client, seconds: ImageLimits.exclusionSeconds)
        } catch { throw RBDError(error, store.displayName(name)) }
    }

    /// Like `blocklist`, for a command that only needs the requests in transit to end. Gateways then open the image again by
    /// themselves, unless they were blocklisted for another reason.
    package func blocklistAllowingReopen(_ openHandles: [OpenHandle], of info: ImageInfo, for lease: ChangeLease)
        async throws(RBDError)
    {
        try await allowReopening(openHandles, of: info)
        try await blocklist(openHandles, of: info, for: lease)
    }

    /// Marks the records of sessions that are about to be blocklisted.
    package func allowReopening(_ openHandles: [OpenHandle], of info: ImageInfo) async throws(RBDError) {
        let isAllowed = await store.pool.level.supports(.reopenedSessions)
        for handle in openHandles where isAllowed && !handle.isOfCeph && !handle.record.mayReopen {
            guard await !store.pool.isBlocklisted(handle.client) else { continue }
            var record = handle.record
            record.mayReopen = true
            let steps: [ObjectOperation] = .swap(handle.key, from: handle.record.encoded, to: record.encoded)
            _ = try await store.performGuarded(steps, on: info.headerObject, info.name)
        }
    }

    /// Evicts excess open-handle records, which dead clients leave behind. Clients beyond `ImageLimits.silentOpeners`
    /// are blocklisted, and their records are removed.
    ///
    /// The other records stay, so that a rollback still has a client to blocklist. Blocklisting gives the rollback a
    /// new map, which also has the blocklist entries of the evicted clients.
    func evictExcessStaleHandles(of info: ImageInfo, by client: UInt64) async throws(RBDError) {
        let silent = try await openHandles(of: info).filter { $0.watcher == nil && $0.client != client }
        let excess = silent.dropFirst(ImageLimits.silentOpeners)
        guard !excess.isEmpty else { return }
        for handle in excess where handle.needsBlocklisting(of: info.header) {
            try await blocklist(handle.client, by: client, info.name)
        }
        _ = try await store.performGuarded(
            [.assertExists, .removeOmap(keys: excess.map(\.key))], on: info.headerObject, info.name)
    }

    // MARK: Listing open handles

    /// The sessions that are recorded in the header, in key order.
    package func openHandles(of info: ImageInfo) async throws(RBDError) -> [OpenHandle] {
        try await openHandles(ofHeader: info.id, info.name)
    }

    package func openHandles(ofHeader id: String, _ name: Name) async throws(RBDError) -> [OpenHandle] {
        var (handles, next): ([OpenHandle], Bytes?) = ([], .empty)
        while let after = next {
            // One request reads both, so that a client that closes the image in between is not mistaken for dead.
            let steps: [ObjectOperation] = [
                .listOmap(after: after, prefix: ImageNaming.openHandlePrefix, limit: ImageLimits.listing),
                .listWatchers,
            ]
            next = try await store.query(steps, on: ImageNaming.header(id), name, "the list of its clients") {
                outputs in
                guard outputs.count == 2 else { throw WireError("an answer is missing") }
                let (page, watchers) = (try OmapPage(decoding: outputs[0]), try [Watcher](decoding: outputs[1]))
                for entry in page.entries { handles.append(try OpenHandle(entry, among: watchers)) }
                return page.continuation
            }
        }
        return handles
    }

    /// True if the session with this cookie is the one that replies for all gateways that share the image.
    package func repliesForSharedWriters(_ cookie: UInt64, of info: ImageInfo) async throws(RBDError) -> Bool {
        let sharers = try await openHandles(of: info).filter { $0.mayHaveWritten && !$0.isOfCeph }
        return sharers.compactMap(\.watcher).first?.cookie == cookie
    }

    /// True for a command or CSI driver of this host whose process has ended.
    package static func hasEnded(command name: String) -> Bool {
        (name.hasPrefix("admin@") || name.hasPrefix("csi@")) && ClientName.hasEnded(name)
    }

    /// The watchers of an image that must be waited for. Killed commands are blocklisted and left out, so that nobody
    /// waits for their watches to expire.
    package func liveWatchers(_ watchers: [Watcher], ofHeader id: String, _ name: Name) async throws(RBDError)
        -> [Watcher]
    {
        let ended = watchers.filter { store.hasEnded($0.name) }
        guard !ended.isEmpty else { return watchers }
        // A watcher that answers is alive, whatever its name says.
        let silent = try await notify(id, name, milliseconds: ImageLimits.endedNoticeMilliseconds).missed
        var living = watchers
        for client in Set(ended.map(\.client)).sorted() where silent.contains(where: { $0.client == client }) {
            // A client without permission to blocklist must wait for the watch to expire.
            let isBlocklisted: Void? = try? await store.pool.blocklist(
                client, seconds: ImageLimits.endedExclusionSeconds)
            guard isBlocklisted != nil else { continue }
            // Remove the dead client's open-handle records. Otherwise, the next takeover would blocklist that client
            // again, for much longer.
            let keys = ended.filter { $0.client == client }.map { ImageNaming.openHandleKey($0.cookie) }
            _ = try await store.performGuarded(
                [.assertExists, .removeOmap(keys: keys)], on: ImageNaming.header(id), name)
            living.removeAll { $0.client == client }
        }
        return living
    }
}
