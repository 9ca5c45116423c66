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
    package let id: String
    package let client: UInt64
    package let cookie: UInt64

    /// Renewals of the watch, by the second in which they were sent.
    private struct Renewals {
        var sent: UInt32
        /// The latest acknowledged renewal; nil after a renewal has failed.
        var acknowledged: UInt32?
    }
    private let renewals: Mutex<Renewals>

    init(id: String, client: UInt64, cookie: UInt64, now: Timestamp) {
        self.id = id
        self.client = client
        self.cookie = cookie
        renewals = Mutex(Renewals(sent: now.seconds, acknowledged: now.seconds))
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

    /// Gives up the lease. `guardStep` must come before these steps.
    package var endSteps: [ObjectOperation] {
        [.removeOmap(keys: [ImageNaming.changing, ImageNaming.hold]), .unwatch(cookie: cookie)]
    }

    /// Whether the caller must renew the watch before it continues. When a routine renewal is due, this returns true
    /// for only one caller. When the last reply is too old, it returns true for every caller, because another command
    /// might hold the lease by now. The result is also correct after the clock was set back.
    func needsRenewal(_ now: Timestamp) -> Bool {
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
    package func renewed(_ sent: Timestamp?) {
        renewals.withLock { $0.acknowledged = sent?.seconds }
    }
}

extension Images {
    /// Takes the lease of an image. Waits for the current holder, because most commands hold the lease only briefly.
    ///
    /// Throws EBUSY with the holder's name if another live command keeps the lease, or if a Ceph client writes to the
    /// image. Short changes can set `pausing` instead, which makes the Ceph client stop writing until the lease is
    /// released.
    package func takeLease(on info: ImageInfo, pausing: Bool = false) async throws(RBDError) -> ChangeLease {
        let client: UInt64
        do { client = try await pool.client() } catch { throw RBDError(error, displayName(info.name)) }
        let lease = ChangeLease(id: info.id, client: client, cookie: randomID(), now: now())
        try await acquire(lease, on: info, pausing: pausing)
        guard pausing else { return lease }
        do throws(RBDError) { try await pauseCephOwner(of: info, for: lease) } catch {
            try? await release(lease, info.name)
            throw error
        }
        return lease
    }

    /// Takes the lease, perhaps again after `yieldLease`.
    package func acquire(
        _ lease: ChangeLease, on info: ImageInfo, pausing: Bool = false
    ) async throws(RBDError) {
        try await requireWithVote(.lock, on: info)
        var (waited, attempts) = (0, 0)
        while attempts < ImageLimits.attempts {
            let (holder, watcher) = try await readLeaseHolder(of: info)
            if let watcher {
                if try await !liveWatchers([watcher], ofHeader: info.id, info.name).isEmpty {
                    guard waited < ImageLimits.leaseWaitMilliseconds else { throw busyError(info.name, watcher.name) }
                    await pause(.milliseconds(ImageLimits.leasePollMilliseconds))
                    waited += ImageLimits.leasePollMilliseconds
                    continue
                }
            } else if let holder {
                try await blocklist(holder, for: lease, info.name)
            }
            let steps: [ObjectOperation] = [
                .assertExists, .compareOmap(key: ImageNaming.removing, expected: nil),
                .compareOmap(key: ImageNaming.changing, expected: holder),
                .compareOmap(key: ImageNaming.move, expected: info.header.move?.encoded),
                .compareOmap(key: ImageNaming.mirror, expected: info.header.mirror?.encoded),
                .setOmap(entries: [KeyValue(ImageNaming.changing, lease.value)]),
                // The trash mark is outdated, unless the command that set it has died.
                .removeOmap(keys: holder == nil ? [ImageNaming.trashed] : []), lease.watchStep,
            ]
            let isUnlocked = ObjectOperation.compareOmap(key: ImageNaming.lock, expected: nil)
            let all = pausing ? steps : [isUnlocked] + steps
            if try await performGuarded(all, on: ImageNaming.header(info.id), info.name) { return }
            if !pausing, let owner = try await cephOwner(of: info, for: lease) {
                throw try await cephWriterError(info, by: owner)
            }
            attempts += 1
        }
        throw .contended(displayName(info.name))
    }

    /// The Ceph client that writes to an image. If it is gone, it is blocklisted and loses its ownership.
    private func cephOwner(of info: ImageInfo, for lease: ChangeLease) async throws(RBDError) -> ImageOwner? {
        guard let owner = try await header(of: info.id, info.name)?.owner, owner.isOfCeph else { return nil }
        if try await watchers(of: info).contains(where: { $0.client == owner.client }) { return owner }
        // A client that has closed the image in the meantime is no longer the owner, and may use other images.
        guard try await header(of: info.id, info.name)?.owner == owner else { return nil }
        try await blocklist(owner.client, by: lease.client, info.name)
        let steps: [ObjectOperation] = [
            .compareOmap(key: ImageNaming.owner, expected: owner.encoded),
            .removeOmap(keys: [ImageNaming.owner, ImageNaming.lock]),
        ]
        _ = try await performGuarded(steps, on: ImageNaming.header(info.id), info.name)
        return nil
    }

    private func cephWriterError(_ info: ImageInfo, by owner: ImageOwner) async throws(RBDError) -> RBDError {
        let writers = try await watchers(of: info).filter { $0.client == owner.client }
        let user = await describeWatchers(writers, ofHeader: info.id, info.name)
        return RBDError(
            errno: Errno.busy, "image '\(displayName(info.name))' is written to by \(user): close it there first")
    }

    /// Makes a Ceph client stop writing to the image. It does not resume while the header names the holder of the
    /// lease.
    private func pauseCephOwner(of info: ImageInfo, for lease: ChangeLease) async throws(RBDError) {
        var request: OwnerRequest?
        while let owner = try await cephOwner(of: info, for: lease) {
            var asked = request?.owner == owner ? request ?? OwnerRequest(to: owner) : OwnerRequest(to: owner)
            switch asked.next() {
            case .request(let step):
                do {
                    let outputs = try await pool.perform([step], on: ImageNaming.header(info.id))
                    try asked.handleReply(outputs.first ?? .empty)
                } catch let error as RADOSError { throw RBDError(error, displayName(info.name)) } catch {
                    throw RBDError(
                        errno: Errno.inputOutput,
                        "image '\(displayName(info.name))': the answer of its owner cannot be read: \(error)")
                }
            case .pause(let milliseconds): await pause(.milliseconds(milliseconds))
            case .refused: throw try await cephWriterError(info, by: owner)
            }
            request = asked
            try await renewIfDue(lease, info.name)
        }
    }

    /// Lets other commands have the lease for a moment. The watch stays, so that the image is neither removed nor
    /// rolled back.
    package func yieldLease(_ lease: ChangeLease, _ name: Name) async throws(RBDError) {
        let steps = [lease.guardStep, .removeOmap(keys: [ImageNaming.changing])]
        guard try await performGuarded(steps, on: ImageNaming.header(lease.id), name) else {
            throw .contended(displayName(name))
        }
        await notifyWaitingCephClients(for: lease, name)
        await pause(.milliseconds(ImageLimits.leasePollMilliseconds * 2))
    }

    /// Must be called before every change that only the holder may make. Renews the lease when that is due, and returns
    /// only if the lease is known to be ours. Throws when it was lost, or when the caller's task was cancelled, which
    /// happens when another worker of the command has failed.
    package func renewIfDue(_ lease: ChangeLease, _ name: Name) async throws(RBDError) {
        var acknowledged: Timestamp?
        while true {
            guard !Task.isCancelled else {
                throw RBDError(
                    errno: Errno.canceled, "image '\(displayName(name))': the command was interrupted: repeat it")
            }
            // The process may have been suspended after the reply arrived, so the time counts from the request.
            let sent = now()
            // Accept a renewal that is still valid. Otherwise, with slow replies, a new renewal would be due after
            // every reply.
            if let acknowledged, sent.seconds &- acknowledged.seconds < UInt32(ImageLimits.leaseMilliseconds / 1000) {
                return
            }
            guard lease.needsRenewal(sent) else { return }
            do throws(RBDError) {
                let steps = [lease.guardStep, lease.watchStep]
                guard try await performGuarded(steps, on: ImageNaming.header(lease.id), name) else {
                    throw .contended(displayName(name))
                }
                lease.renewed(sent)
                acknowledged = sent
            } catch {
                lease.renewed(nil)
                throw error
            }
        }
    }

    /// Gives up the lease, if it is still ours, after performing `steps` under it.
    package func release(_ lease: ChangeLease, _ name: Name, after steps: [ObjectOperation] = []) async throws(RBDError)
    {
        _ = try await performGuarded(
            [lease.guardStep] + steps + lease.endSteps, on: ImageNaming.header(lease.id), name)
        await notifyWaitingCephClients(for: lease, name)
    }

    /// Notifies Ceph clients that wait to write. Without a notification, they retry only after ten seconds.
    private func notifyWaitingCephClients(for lease: ChangeLease, _ name: Name) async {
        guard let watchers = try? await watchers(ofHeader: lease.id, name), watchers.contains(where: \.isOfCeph) else {
            return
        }
        let notice = ObjectOperation.notify(
            payload: ImageNaming.imageFree, timeoutMilliseconds: UInt32(ImageLimits.noticeMilliseconds))
        _ = try? await pool.perform([notice], on: ImageNaming.header(lease.id))
    }

    private func busyError(_ name: Name, _ holder: String) -> RBDError {
        RBDError(
            errno: Errno.busy,
            "another command is changing image '\(displayName(name))', \(ImageSpec.displayName(holder)): wait until it "
                + "finishes, or \(ImageLimits.watchTimeoutMilliseconds / 1000) seconds if it has crashed")
    }

    /// The holder of the lease according to the header, if any, and its watch while that is valid.
    private func readLeaseHolder(of info: ImageInfo) async throws(RBDError) -> (Bytes?, Watcher?) {
        let (holder, watchers): (Bytes?, [Watcher])
        do {
            // One request reads both, so that a holder that gives up the lease in between is not mistaken for dead.
            let outputs = try await pool.perform(
                [.getOmap(keys: [ImageNaming.changing]), .listWatchers], on: ImageNaming.header(info.id))
            guard outputs.count == 2 else { throw WireError("an answer is missing") }
            var reader = ByteReader(outputs[0])
            let entries = try reader.readArray(atMost: 1) { r throws(WireError) in try KeyValue(from: &r) }
            reader = ByteReader(outputs[1])
            let found = try reader.readArray(atMost: OperationLimits.watchers) { r throws(WireError) in
                try Watcher(from: &r)
            }
            (holder, watchers) = (entries.first?.value, found)
        } catch let error as RADOSError {
            throw RBDError(error, displayName(info.name))
        } catch {
            throw RBDError(
                errno: Errno.inputOutput, "image '\(displayName(info.name))': its header cannot be read: \(error)")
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
    private func blocklist(_ holder: Bytes, for lease: ChangeLease, _ name: Name) async throws(RBDError) {
        // The previous version did not store the client.
        guard holder.count == lease.value.count else { return }
        var reader = ByteReader(holder)
        guard let client = try? reader.readU64() else { return }
        try await blocklist(client, by: lease.client, name)
    }

    /// Blocklists a client instance, unless it is our own (`own`).
    package func blocklist(_ client: UInt64, by own: UInt64, _ name: Name) async throws(RBDError) {
        // This client's earlier requests execute before its new ones anyway.
        guard client != own else { return }
        do {
            try await pool.blocklist(client, seconds: ImageLimits.exclusionSeconds)
        } catch { throw RBDError(error, displayName(name)) }
    }
}
