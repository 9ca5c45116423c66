import Protocol
import RADOS
import Storage
import Wire

/// The clients that may still write to an image. A client whose watch has expired may only have been suspended, with
/// requests in transit. So the header names the client instance of each session that was not closed, whether its watch
/// is still valid or not.
extension Images {
    package struct Opener: Sendable {
        package var key: Bytes
        package var record: OpenerRecord
        /// The watch with which the client opened the image; nil once it has expired.
        package var watcher: Watcher?

        package var client: UInt64 { record.client }
        package var mayHaveWritten: Bool { record.mayHaveWritten }
        package var isOfCeph: Bool { record.isOfCeph }
        /// The users of the image through this session.
        var peers: [String] { isOfCeph ? [] : record.peers }

        /// False for a Ceph client that must own the image before it writes. An owner is blocklisted separately.
        func needsBlocklisting(of header: ImageHeader) -> Bool { !isOfCeph || !header.hasExclusiveLock }
    }

    // MARK: Notifying openers

    /// Notifies all possible writers that the header has changed, and waits until each has applied the change and
    /// completed its earlier requests. Returns the writers that have not confirmed this and whose watches have expired.
    /// They are dead, or suspended with requests in transit.
    ///
    /// Throws ETIMEDOUT, naming a live client that does not reply. `undone` describes the state in that case.
    package func notifyOpeners(
        of info: ImageInfo, for lease: ChangeLease, _ progress: Progress?, undone: String
    ) async throws(RBDError) -> [Opener] {
        var waited = 0
        while true {
            try await keep(lease, info.name)
            let replies = try await notifyHeaderChanged(of: info)
            let unaware = try await openers(of: info).filter {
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
            if replies.haveAllAnswered {
                await pause(.milliseconds(ImageLimits.noticePauseMilliseconds))
                waited += ImageLimits.noticePauseMilliseconds
            } else {
                waited += ImageLimits.noticeMilliseconds
            }
        }
    }

    /// Notifies all watchers that the header has changed, and waits briefly for replies. Returns the opener keys of the
    /// clients that have applied the change, and of all clients that replied.
    @discardableResult
    package func notifyHeaderChanged(
        of info: ImageInfo
    ) async throws(RBDError) -> (aware: Set<Bytes>, heard: Set<Bytes>, haveAllAnswered: Bool) {
        let result = try await notify(info.id, info.name, milliseconds: ImageLimits.noticeMilliseconds)
        // A client that is still opening the image replies with an empty payload.
        let aware = result.answers.filter { $0.payload == ImageNaming.headerChanged }
        func keys(_ answers: [NotifyResult.Answer]) -> Set<Bytes> {
            Set(answers.map { ImageNaming.openerKey($0.cookie) })
        }
        return (keys(aware), keys(result.answers), result.missed.isEmpty)
    }

    /// Notifies all watchers, by default to reread the header, and returns which of them replied.
    func notify(
        _ id: String, _ name: Name, _ payload: Bytes = ImageNaming.headerChanged, milliseconds: Int
    ) async throws(RBDError) -> NotifyResult {
        let notice = ObjectOperation.notify(payload: payload, timeoutMilliseconds: UInt32(milliseconds))
        do {
            let outputs = try await pool.perform([notice], on: ImageNaming.header(id))
            return try NotifyResult(decoding: outputs.first ?? .empty)
        } catch let error as RADOSError {
            throw RBDError(error, shown(name))
        } catch {
            throw RBDError(
                errno: Errno.inputOutput, "image '\(shown(name))': the answers of its watchers cannot be read: \(error)"
            )
        }
    }

    // MARK: Blocklisting openers

    /// Blocklists these clients. Requests that have arrived by then are done before anything that this command does
    /// afterwards. Ceph clients that only read are left alone, because they would lose all their other images, too.
    package func shutOut(_ openers: [Opener], of info: ImageInfo, for lease: ChangeLease) async throws(RBDError) {
        for client in Set(openers.filter { $0.needsBlocklisting(of: info.header) }.map(\.client)).sorted() {
            try await keep(lease, info.name)
            try await shutOut(client, by: lease.client, info.name)
        }
    }

    /// Like `shutOut`, for a command that only needs the requests in transit to end. Gateways then open the image again by
    /// themselves, unless they were blocklisted for another reason.
    package func interrupt(_ openers: [Opener], of info: ImageInfo, for lease: ChangeLease) async throws(RBDError) {
        let isAllowed = await pool.level.supports(.reopenedSessions)
        for opener in openers where isAllowed && !opener.isOfCeph && !opener.record.mayReopen {
            guard await !pool.isBlocklisted(opener.client) else { continue }
            var record = opener.record
            record.mayReopen = true
            let steps: [ObjectOperation] = [
                .compareOmap(key: opener.key, expected: opener.record.encoded),
                .setOmap(entries: [KeyValue(opener.key, record.encoded)]),
            ]
            _ = try await performGuarded(steps, on: ImageNaming.header(info.id), info.name)
        }
        try await shutOut(openers, of: info, for: lease)
    }

    /// Evicts excess opener records, which dead clients leave behind. Clients beyond `ImageLimits.silentOpeners` are
    /// blocklisted and their records removed. The other records stay, so that a rollback still blocklists someone and
    /// thus gets a map that also blocklists the evicted clients.
    func evictExcessStaleOpeners(of info: ImageInfo, by client: UInt64) async throws(RBDError) {
        let silent = try await openers(of: info).filter { $0.watcher == nil && $0.client != client }
        let excess = silent.dropFirst(ImageLimits.silentOpeners)
        guard !excess.isEmpty else { return }
        for opener in excess where opener.needsBlocklisting(of: info.header) {
            try await shutOut(opener.client, by: client, info.name)
        }
        _ = try await performGuarded(
            [.assertExists, .removeOmap(keys: excess.map(\.key))], on: ImageNaming.header(info.id), info.name)
    }

    // MARK: Listing openers

    /// The sessions that the header names, in the order of their keys.
    package func openers(of info: ImageInfo) async throws(RBDError) -> [Opener] {
        try await openers(ofHeader: info.id, info.name)
    }

    package func openers(ofHeader id: String, _ name: Name) async throws(RBDError) -> [Opener] {
        var openers: [Opener] = []
        while try await addOpeners(ofHeader: id, name, to: &openers) {}
        return openers
    }

    /// True if the session with this cookie is the one that replies for all gateways that share the image.
    package func representsSharers(_ cookie: UInt64, of info: ImageInfo) async throws(RBDError) -> Bool {
        let sharers = try await openers(of: info).filter { $0.mayHaveWritten && !$0.isOfCeph }
        return sharers.compactMap(\.watcher).first?.cookie == cookie
    }

    /// Appends the next page of openers. True if there may be more.
    private func addOpeners(ofHeader id: String, _ name: Name, to openers: inout [Opener]) async throws(RBDError)
        -> Bool
    {
        let after = openers.last?.key ?? .empty
        do {
            // One request reads both, so that a client that closes the image in between is not mistaken for dead.
            let outputs = try await pool.perform(
                [
                    .listOmap(after: after, prefix: ImageNaming.openerPrefix, limit: ImageLimits.listing),
                    .listWatchers,
                ], on: ImageNaming.header(id))
            guard outputs.count == 2 else { throw WireError("an answer is missing") }
            var reader = ByteReader(outputs[0])
            let entries = try reader.readArray(atMost: Int(ImageLimits.listing)) { r throws(WireError) in
                try KeyValue(from: &r)
            }
            let mayFollow = try reader.readBool()
            reader = ByteReader(outputs[1])
            let watchers = try reader.readArray(atMost: OperationLimits.watchers) { r throws(WireError) in
                try Watcher(from: &r)
            }
            for entry in entries {
                let record = try OpenerRecord(decoding: entry.value)
                let watcher = watchers.first {
                    $0.client == record.client && ImageNaming.openerKey($0.cookie) == entry.key
                }
                openers.append(Opener(key: entry.key, record: record, watcher: watcher))
            }
            return mayFollow
        } catch let error as RADOSError {
            throw RBDError(error, shown(name))
        } catch {
            throw RBDError(
                errno: Errno.inputOutput,
                "image '\(shown(name))': the list of its clients cannot be read: \(error)")
        }
    }
}
