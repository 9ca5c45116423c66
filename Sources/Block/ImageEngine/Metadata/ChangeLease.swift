import Protocol
import RADOS
import Storage
import Synchronization
import Wire

/// The exclusive right to resize, snapshot or roll back an image. Without it, a shrink that is still trimming could
/// destroy data that a client writes after another command has grown the image.
///
/// The header identifies the holder by its watch, which the holder renews while it works. A holder whose watch has
/// expired counts as dead. The next command blocklists it, takes the lease, and does the work itself. The watch also
/// prevents the removal of the image in the meantime.
package final class ChangeLease: Sendable {
    private let store: ImageStore
    private var clients: ImageClients { ImageClients(store) }
    package let id: String
    /// The name under which the lease was taken, for messages.
    private let name: Name
    package let client: UInt64
    package let cookie: UInt64
    private let hasEnded = Atomic(false)

    /// Renewals of the watch, by the second in which they were sent.
    private struct Renewals {
        var sent: UInt32
        /// The latest acknowledged renewal; nil after a renewal has failed.
        var acknowledged: UInt32?
    }
    private let renewals: Mutex<Renewals>

    /// Takes the lease of an image. See `ImageStore.withLease`.
    fileprivate init(on info: ImageInfo, in store: ImageStore, pausing: Bool) async throws(RBDError) {
        do { client = try await store.pool.client() } catch { throw RBDError(error, store.displayName(info.name)) }
        (self.store, id, name, cookie) = (store, info.id, info.name, store.randomID())
        let now = store.now().seconds
        renewals = Mutex(Renewals(sent: now, acknowledged: now))
        try await acquire(info, pausing: pausing)
        guard pausing else { return }
        do throws(RBDError) { try await pauseCephOwner(of: info) } catch {
            try? await end()
            throw error
        }
    }

    /// The header value that identifies a lease holder.
    package static func value(_ client: UInt64, _ cookie: UInt64) -> Bytes {
        .encoding {
            $0.writeU64(client)
            $0.writeU64(cookie)
        }
    }

    package var value: Bytes { Self.value(client, cookie) }

    /// A guard that succeeds only while the lease is ours.
    package var guardStep: ObjectOperation {
        .compareOmap(key: ImageNaming.changing, expected: value)
    }

    package var watchStep: ObjectOperation {
        .watch(cookie: cookie, timeoutMilliseconds: ImageLimits.watchTimeoutMilliseconds)
    }

    // MARK: Ending

    private var endSteps: [ObjectOperation] {
        [.removeOmap(keys: [ImageNaming.changing, ImageNaming.hold]), .unwatch(cookie: cookie)]
    }

    /// Performs `steps` and ends the lease in one request, if the lease is still ours.
    package func end(after steps: [ObjectOperation] = []) async throws(RBDError) {
        hasEnded.store(true, ordering: .relaxed)
        _ = try await store.performGuarded([guardStep] + steps + endSteps, on: ImageNaming.header(id), name)
        await notifyWaitingCephClients(name)
    }

    /// Like `end`, for steps that have guards, among them `guardStep`. False if one fails: the lease then continues.
    package func commit(_ steps: [ObjectOperation]) async throws(RBDError) -> Bool {
        let isDone = try await store.performGuarded(steps + endSteps, on: ImageNaming.header(id), name)
        hasEnded.store(isDone, ordering: .relaxed)
        return isDone
    }

    fileprivate func endIfHeld() async throws(RBDError) {
        if !hasEnded.load(ordering: .relaxed) { try await end() }
    }

    /// Notifies Ceph clients that wait to write. Without a notification, they retry only after ten seconds.
    private func notifyWaitingCephClients(_ name: Name) async {
        guard let watchers = try? await store.watchers(ofHeader: id, name), watchers.contains(where: \.isOfCeph) else {
            return
        }
        let notice = ObjectOperation.notify(
            payload: ImageNaming.imageFree, timeoutMilliseconds: UInt32(ImageLimits.noticeMilliseconds))
        _ = try? await store.pool.perform([notice], on: ImageNaming.header(id))
    }

    // MARK: Renewing

    /// Must be called before every change that only the holder may make. Renews the lease when that is due, and returns
    /// only if the lease is known to be ours. Throws when it was lost, or when the caller's task was cancelled, which
    /// happens when another worker of the command has failed. `name` is for messages, if the image may have been
    /// renamed.
    package func renewIfDue(_ name: Name? = nil) async throws(RBDError) {
        let name = name ?? self.name
        var acknowledged: Timestamp?
        while true {
            guard !Task.isCancelled else {
                throw RBDError(
                    errno: Errno.canceled, "image '\(store.displayName(name))': the command was interrupted: repeat it")
            }
            // The process may have been suspended after the reply arrived, so the time counts from the request.
            let sent = store.now()
            // Accept a renewal that is still valid. Otherwise, with slow replies, a new renewal would be due after
            // every reply.
            if let acknowledged, sent.seconds &- acknowledged.seconds < UInt32(ImageLimits.leaseMilliseconds / 1000) {
                return
            }
            guard needsRenewal(sent) else { return }
            do throws(RBDError) {
                let steps = [guardStep, watchStep]
                try await store.performUncontended(steps, on: ImageNaming.header(id), name)
                renewed(sent)
                acknowledged = sent
            } catch {
                renewed(nil)
                throw error
            }
        }
    }

    /// Whether the caller must renew the watch before it continues. When a routine renewal is due, this returns true
    /// for only one caller. When the last reply is too old, it returns true for every caller, because another command
    /// might hold the lease by now. The result is also correct after the clock was set back.
    private func needsRenewal(_ now: Timestamp) -> Bool {
        renewals.withLock { renewals in
            let age = renewals.acknowledged.map { now.seconds &- $0 } ?? .max
            guard
                age >= UInt32(ImageLimits.leaseMilliseconds / 1000)
                    || now.seconds &- renewals.sent >= UInt32(ImageLimits.renewalMilliseconds / 1000)
            else { return false }
            renewals.sent = now.seconds
            return true
        }
    }

    /// Records the acknowledgement of the renewal sent at `sent`; nil if the renewal failed.
    private func renewed(_ sent: Timestamp?) {
        renewals.withLock { $0.acknowledged = sent?.seconds }
    }

    /// Lets other commands have the lease for a moment, and returns when it asked for the lease again. The watch stays,
    /// so that the image is neither removed nor rolled back.
    package func lend(_ info: ImageInfo) async throws(RBDError) -> Timestamp {
        try await store.performUncontended(
            [guardStep, .removeOmap(keys: [ImageNaming.changing])], on: info.headerObject, info.name)
        await notifyWaitingCephClients(info.name)
        await store.pause(.milliseconds(ImageLimits.leasePollMilliseconds * 2))
        let asked = store.now()
        try await acquire(info, pausing: false)
        renewed(asked)
        return asked
    }

    // MARK: Acquiring

    private func acquire(_ info: ImageInfo, pausing: Bool) async throws(RBDError) {
        try await store.requireWithVote(.lock, on: info)
        var (waited, attempts) = (0, 0)
        while attempts < ImageLimits.attempts {
            let (holder, watcher) = try await readLeaseHolder(of: info)
            if let watcher {
                if try await !clients.liveWatchers([watcher], ofHeader: info.id, info.name).isEmpty {
                    guard waited < ImageLimits.leaseWaitMilliseconds else { throw busyError(info.name, watcher.name) }
                    await store.pause(.milliseconds(ImageLimits.leasePollMilliseconds))
                    waited += ImageLimits.leasePollMilliseconds
                    continue
                }
            } else if let holder {
                try await blocklist(holder, info.name)
            }
            let steps: [ObjectOperation] = [
                .assertExists, .compareOmap(key: ImageNaming.removing, expected: nil),
                .compareOmap(key: ImageNaming.changing, expected: holder),
                .compareOmap(key: ImageNaming.move, expected: info.header.move?.encoded),
                .compareOmap(key: ImageNaming.mirror, expected: info.header.mirror?.encoded),
                .setOmap(entries: [KeyValue(ImageNaming.changing, value)]),
                // The trash mark is outdated, unless the command that set it has died.
                .removeOmap(keys: holder == nil ? [ImageNaming.trashed] : []), watchStep,
            ]
            let isUnlocked = ObjectOperation.compareOmap(key: ImageNaming.lock, expected: nil)
            let all = pausing ? steps : [isUnlocked] + steps
            if try await store.performGuarded(all, on: info.headerObject, info.name) { return }
            if !pausing, let owner = try await cephOwner(of: info) {
                throw try await cephWriterError(info, by: owner)
            }
            attempts += 1
        }
        throw .contended(store.displayName(info.name))
    }

    /// The Ceph client that writes to an image. If it is gone, it is blocklisted and loses its ownership.
    private func cephOwner(of info: ImageInfo) async throws(RBDError) -> ImageOwner? {
        guard let owner = try await store.header(of: info.id, info.name)?.owner, owner.isOfCeph else { return nil }
        if try await store.watchers(of: info).contains(where: { $0.client == owner.client }) { return owner }
        // A client that has closed the image in the meantime is no longer the owner, and may use other images.
        guard try await store.header(of: info.id, info.name)?.owner == owner else { return nil }
        try await clients.blocklist(owner.client, by: client, info.name)
        let steps: [ObjectOperation] = [
            .compareOmap(key: ImageNaming.owner, expected: owner.encoded),
            .removeOmap(keys: [ImageNaming.owner, ImageNaming.lock]),
        ]
        _ = try await store.performGuarded(steps, on: info.headerObject, info.name)
        return nil
    }

    private func cephWriterError(_ info: ImageInfo, by owner: ImageOwner) async throws(RBDError) -> RBDError {
        let writers = try await store.watchers(of: info).filter { $0.client == owner.client }
        let user = await clients.describeWatchers(writers, ofHeader: info.id, info.name)
        return RBDError(
            errno: Errno.busy, "image '\(store.displayName(info.name))' is written to by \(user): close it there first")
    }

    /// Makes a Ceph client stop writing to the image. It does not resume while the header names the holder of the
    ///
    private func pauseCephOwner(of info: ImageInfo) async throws(RBDError) {
        var request: OwnerRequest?
        while let owner = try await cephOwner(of: info) {
            var asked = request?.owner == owner ? request ?? OwnerRequest(to: owner) : OwnerRequest(to: owner)
            switch asked.next() {
            case .request(let step):
                try await store.query([step], on: info.headerObject, info.name, "the answer of its owner") {
                    try asked.handleReply($0.first ?? .empty)
                }
            case .pause(let milliseconds): await store.pause(.milliseconds(milliseconds))
            case .refused: throw try await cephWriterError(info, by: owner)
            }
            request = asked
            try await renewIfDue()
        }
    }

    private func busyError(_ name: Name, _ holder: String) -> RBDError {
        RBDError(
            errno: Errno.busy,
            "another command is changing image '\(store.displayName(name))', \(ImageSpec.displayName(holder)): wait until it "
                + "finishes, or \(ImageLimits.watchTimeoutMilliseconds / 1000) seconds if it has crashed")
    }

    /// The holder of the lease according to the header, if any, and its watch while that is valid.
    private func readLeaseHolder(of info: ImageInfo) async throws(RBDError) -> (Bytes?, Watcher?) {
        // One request reads both, so that a holder that gives up the lease in between is not mistaken for dead.
        let steps: [ObjectOperation] = [.getOmap(keys: [ImageNaming.changing]), .listWatchers]
        let (holder, watchers) = try await store.query(steps, on: info.headerObject, info.name, "its header") {
            outputs in
            guard outputs.count == 2 else { throw WireError("an answer is missing") }
            let entries = try [KeyValue](decoding: outputs[0], atMost: 1)
            return (entries.first?.value, try [Watcher](decoding: outputs[1]))
        }
        // The previous version named a holder only by its cookie.
        let watcher = watchers.first {
            ChangeLease.value($0.client, $0.cookie) == holder || ImageNaming.number($0.cookie) == holder
        }
        return (holder, watcher)
    }

    /// Blocklists a holder whose watch has expired. It may only have been suspended, with requests still in transit.
    /// Every PG is listed before an image grows and before a rollback ends, so by then none of these requests can
    /// execute.
    private func blocklist(_ holder: Bytes, _ name: Name) async throws(RBDError) {
        // The previous version did not store the client.
        guard holder.count == value.count else { return }
        var reader = ByteReader(holder)
        guard let former = try? reader.readU64() else { return }
        try await clients.blocklist(former, by: client, name)
    }
}

extension ImageStore {
    /// Runs `body` under the lease of an image, and then ends the lease, unless `body` has done so in its last request.
    /// Waits for the current holder, because most commands hold the lease only briefly.
    ///
    /// Throws EBUSY with the holder's name if another live command keeps the lease, or if a Ceph client writes to the
    /// image. Short changes can set `pausing` instead, which makes the Ceph client stop writing until the lease ends.
    package func withLease<Result>(
        on info: ImageInfo, pausing: Bool = false, _ body: (ChangeLease) async throws(RBDError) -> Result
    ) async throws(RBDError) -> Result {
        let lease = try await ChangeLease(on: info, in: self, pausing: pausing)
        do throws(RBDError) {
            let result = try await body(lease)
            try await lease.endIfHeld()
            return result
        } catch {
            // The request that was to end the lease may be the one that has failed.
            try? await lease.end()
            throw error
        }
    }

    /// Like `withLease`, for several images. Afterwards their clients are notified, so that they see the end of a hold.
    package func withLeases(
        on infos: [ImageInfo], pausing: Bool, _ body: ([ChangeLease]) async throws(RBDError) -> Void
    ) async throws(RBDError) {
        var (leases, failure): ([ChangeLease], RBDError?) = ([], nil)
        do throws(RBDError) {
            for info in infos { leases.append(try await ChangeLease(on: info, in: self, pausing: pausing)) }
            try await body(leases)
        } catch { failure = error }
        for lease in leases {
            do throws(RBDError) { try await lease.endIfHeld() } catch { failure = failure ?? error }
        }
        _ = await infos.prefix(leases.count).concurrentMap { info async -> Void in
            _ = try? await ImageClients(self).notifyHeaderChanged(of: info)
        }
        if let failure { throw failure }
    }
}
