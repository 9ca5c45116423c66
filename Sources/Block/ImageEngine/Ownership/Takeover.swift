import Protocol
import RADOS
import Storage
import Wire

/// How a client that has an image open takes it over.
///
/// 1. The header is read, and `OwnershipRecords` decides whether we may write. If the owner is a Ceph client, it is
///    asked to give the image up, and the header is read again until it has.
/// 2. The header names us as the owner, in a request that also checks that none of this has changed.
/// 3. All clients that have the image open are notified. They answer when they have seen the change, and none of their
///    earlier requests is in progress. Clients whose watches have expired, or whose processes have ended, cannot
///    answer. They are blocklisted, so that their requests in transit are refused. On a shared image, so are the
///    earlier connections of our device.
///
/// A state machine without I/O: `Step` says what to do next, and the methods take the result.
package struct Takeover: Sendable {
    package enum Step: Sendable {
        /// Send a request on the header, then call `answered`.
        case request([ObjectOperation])
        /// Blocklist these client instances, then call `nextStep`.
        case blocklist([UInt64], seconds: UInt64)
        /// Wait, then call `nextStep`.
        case pause(milliseconds: Int)
        case end(End)
    }

    package enum End: Equatable, Sendable {
        /// All clients have acknowledged the takeover.
        case taken
        case refused(by: ImageOwner)
        /// We may never write again. The value is the current owner.
        case barred(ImageOwner?)
        /// Our device has written through a later connection.
        case superseded
        case failed(errno: Int32)
    }

    private enum Phase {
        case reading, requestingRelease, waiting, claiming, listingClients, notifying, blocklisting, removingRecords
        case announcing
    }

    /// How many times another client claimed the image first. Tests use it to confirm that this race occurred.
    package private(set) var lostRaces = 0
    /// The previous owner, if its clients may still be connected.
    package private(set) var previousOwner: ImageOwner?

    private let claimant: Claimant
    private let cookie: UInt64
    private let record: OpenHandleRecord
    private var phase = Phase.reading
    private var blocklistedClients: Set<UInt64> = []
    /// The keys of blocklisted clients whose processes have ended, until the keys are removed from the header.
    private var deadClients: [Bytes] = []
    /// The keys of clients that have acknowledged the takeover.
    private var acknowledgedClients: Set<Bytes> = []
    /// The keys of live clients that have not replied yet. None of them is in `acknowledgedClients`.
    private var awaitedClientKeys: Set<Bytes> = []
    /// The keys of Ceph clients, which reply in their own format. None of them owns the image.
    private var cephClientKeys: Set<Bytes> = []
    /// The request to the Ceph client that owned the image.
    private var request: OwnerRequest?
    /// How many times the header was polled to see whether a Ceph command has ended.
    private var polls = 0
    /// The Ceph client that owned the image and had no watch. It must always be blocklisted.
    private var previousCephOwner: UInt64?
    /// True once the clients that seem dead have been notified. After that, such a client is known to be dead if it has
    /// not replied.
    private var hasProbedDeadClients = false

    /// `cookie` is our client instance, and our watch cookie.
    package init(_ claimant: Claimant, cookie: UInt64, peers: [String]) {
        (self.claimant, self.cookie) = (claimant, cookie)
        record = OpenHandleRecord(
            client: cookie, mayHaveWritten: true, peers: peers, attachment: claimant.attachment,
            sharedDevice: claimant.sharedDevice)
    }

    package func begin() -> Step { .request(OwnershipRecords.readOperations(for: claimant.entry.seat)) }

    package mutating func answered(errno: Int32, _ outputs: [Bytes]) -> Step {
        do throws(WireError) {
            switch phase {
            case .reading:
                // While our watch is valid, no command can remove the image or roll it back.
                if errno == Errno.canceled { return .end(.failed(errno: Errno.noEntry)) }
                return errno == 0 ? try claimIfAllowed(outputs) : .end(.failed(errno: errno))
            case .requestingRelease:
                guard errno == 0 else { return .end(.failed(errno: errno)) }
                try request?.handleReply(outputs.first ?? .empty)
                phase = .reading
                return begin()
            case .claiming:
                guard errno != Errno.canceled else {
                    // Another client was faster.
                    lostRaces += 1
                    phase = .reading
                    return begin()
                }
                return errno == 0 ? findOpenClients() : .end(.failed(errno: errno))
            case .listingClients: return errno == 0 ? try notifyOthers(outputs) : .end(.failed(errno: errno))
            case .notifying: return errno == 0 ? try handleNotifyResult(outputs) : .end(.failed(errno: errno))
            case .removingRecords: return errno == 0 ? findOpenClients() : .end(.failed(errno: errno))
            case .announcing: return .end(.taken)
            case .blocklisting, .waiting: preconditionFailure("an answer to no request")
            }
        } catch {
            return .end(.failed(errno: Errno.inputOutput))
        }
    }

    package mutating func nextStep() -> Step {
        assert(phase == .waiting || phase == .blocklisting, "a takeover skips the reply while \(phase)")
        if phase == .waiting {
            phase = .reading
            return begin()
        }
        guard !deadClients.isEmpty else { return findOpenClients() }
        // Remove the keys of dead clients from the header. The next takeover could not tell that they are dead, and
        // would blocklist them again for much longer.
        defer { deadClients = [] }
        phase = .removingRecords
        return .request([.assertExists, .removeOmap(keys: deadClients)])
    }

    // MARK: Claiming the image

    private mutating func claimIfAllowed(_ outputs: [Bytes]) throws(WireError) -> Step {
        let records = try OwnershipRecords(decoding: outputs)
        // This is a retry after a lost reply. A client that shares the image must still record that it may write.
        if records.owner == claimant.entry, !claimant.entry.isShared { return findOpenClients() }
        switch records.verdict(on: claimant) {
        case .admitted: break
        case .refused(let owner): return .end(.refused(by: owner))
        case .displaced(let owner): return handleDisplacement(by: owner)
        case .barred: return .end(.barred(records.owner))
        case .superseded: return .end(.superseded)
        }
        if let owner = records.owner, owner.isOfCeph {
            // A Ceph client only releases an image voluntarily. Once it is gone, it is blocklisted like any other.
            if records.isWatching(owner) { return requestRelease(owner) }
            // Remember the owner for blocklisting, because it might renew its watch before it learns that it has lost
            // the image.
            previousCephOwner = owner.client
        }
        phase = .claiming
        previousOwner = request?.owner ?? records.displacedOwner(by: claimant)
        return .request(
            records.claim(for: claimant, handleRecord: KeyValue(ImageNaming.openHandleKey(cookie), record.encoded)))
    }

    /// Handles the displacement of our client by another writer. If that writer is a Ceph command, the image will soon
    /// be free again. An example is an `rbd snap create` that ran while our gateway restarted.
    private mutating func handleDisplacement(by displacer: ImageOwner) -> Step {
        guard displacer.isOfCeph, polls < ImageLimits.commandPolls else { return .end(.refused(by: displacer)) }
        polls += 1
        phase = .waiting
        return .pause(milliseconds: ImageLimits.noticePauseMilliseconds)
    }

    /// Asks a live Ceph client to release the image.
    private mutating func requestRelease(_ owner: ImageOwner) -> Step {
        var asked = request?.owner == owner ? request ?? OwnerRequest(to: owner) : OwnerRequest(to: owner)
        defer { request = asked }
        switch asked.next() {
        case .request(let step):
            phase = .requestingRelease
            return .request([step])
        case .pause(let milliseconds):
            phase = .waiting
            return .pause(milliseconds: milliseconds)
        case .refused: return .end(.refused(by: owner))
        }
    }

    // MARK: Notifying other clients

    private mutating func findOpenClients() -> Step {
        // The predecessor's takeover has ended the writes of all others, so its successor needs no answers.
        guard claimant.predecessor == nil else {
            phase = .announcing
            let time = UInt32(ImageLimits.endedNoticeMilliseconds)
            return .request([.notify(payload: ImageNaming.headerChanged, timeoutMilliseconds: time)])
        }
        phase = .listingClients
        return .request([
            .listOmap(after: .empty, prefix: ImageNaming.openHandlePrefix, limit: ImageLimits.listing), .listWatchers,
        ])
    }

    private mutating func notifyOthers(_ outputs: [Bytes]) throws(WireError) -> Step {
        guard outputs.count == 2 else { throw WireError("an answer is missing") }
        let entries = try [KeyValue](decoding: outputs[0], atMost: Int(ImageLimits.listing))
        let watchers = try [Watcher](decoding: outputs[1])
        var (silent, ended): ([UInt64], [UInt64]) = ([], [])
        if let previousCephOwner, !blocklistedClients.contains(previousCephOwner) { silent.append(previousCephOwner) }
        var hasSuspects = false
        awaitedClientKeys = []
        for entry in entries where entry.key != ImageNaming.openHandleKey(cookie) {
            let handle = try OpenHandle(entry, among: watchers)
            guard !blocklistedClients.contains(handle.client), !acknowledgedClients.contains(entry.key),
                handle.client != previousCephOwner
            else { continue }
            if claimant.sharedDevice?.replaces(handle.record.sharedDevice) == true {
                // Nothing in the header stops it, and a write may still be on its way there.
                silent.append(handle.client)
            } else if let watcher = handle.watcher, !claimant.hasEnded(watcher.name) {
                awaitedClientKeys.insert(entry.key)
                if watcher.isOfCeph { cephClientKeys.insert(entry.key) }
            } else if handle.watcher != nil, !hasProbedDeadClients {
                // The process may be in another container.
                awaitedClientKeys.insert(entry.key)
                hasSuspects = true
            } else if handle.watcher != nil {
                // This includes clients that only read: until their watches expire, every command that notifies the
                // watchers would wait for them.
                ended.append(handle.client)
                deadClients.append(entry.key)
            } else if handle.mayHaveWritten, !handle.isOfCeph {
                silent.append(handle.client)
            }
        }
        for (instances, seconds) in [
            (ended, ImageLimits.endedExclusionSeconds), (silent, ImageLimits.exclusionSeconds),
        ] where !instances.isEmpty {
            blocklistedClients.formUnion(instances)
            phase = .blocklisting
            return .blocklist(instances, seconds: seconds)
        }
        assert(deadClients.isEmpty && awaitedClientKeys.isDisjoint(with: acknowledgedClients))
        guard !awaitedClientKeys.isEmpty else { return .end(.taken) }
        phase = .notifying
        if hasSuspects { hasProbedDeadClients = true }
        let time = hasSuspects ? ImageLimits.endedNoticeMilliseconds : ImageLimits.noticeMilliseconds
        return .request([.notify(payload: ImageNaming.headerChanged, timeoutMilliseconds: UInt32(time))])
    }

    private mutating func handleNotifyResult(_ outputs: [Bytes]) throws(WireError) -> Step {
        let result = try NotifyResult(decoding: outputs.first ?? .empty)
        // A client that is still opening the image sends an empty reply.
        for answer in result.answers {
            let key = ImageNaming.openHandleKey(answer.cookie)
            if answer.payload == ImageNaming.headerChanged || cephClientKeys.contains(key) {
                acknowledgedClients.insert(key)
            }
        }
        awaitedClientKeys.subtract(acknowledgedClients)
        if awaitedClientKeys.isEmpty { return .end(.taken) }
        guard result.missed.isEmpty else { return findOpenClients() }
        phase = .blocklisting
        return .pause(milliseconds: ImageLimits.noticePauseMilliseconds)
    }
}
