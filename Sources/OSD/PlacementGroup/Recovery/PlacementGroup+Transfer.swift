import Protocol
import Storage
import Wire

/// The sending side of pushes and pulls between members.
extension PlacementGroup {
    func receivedTransfer(_ body: PGMessage.Body, from: OSDID) {
        switch body {
        case .pull(let object, let need, let isOnlyCopy, let options):
            guard from == primary, range.contains(object) else { return }
            startPush(of: object, at: need, isOnlyCopy: isOnlyCopy, options: options, to: from)
        case .push(let part): if range.contains(part.object) { storeReceivedPart(part, from: from) }
        case .partStored(let object): handlePartAck(PushKey(target: from, object: object))
        case .pushed(let object, let version): pushStored(object, version, by: from)
        case .cannotPush(let object, _): pullFailed(object, from: from)
        case .outOfSpace(let object): pushRefused(PushKey(target: from, object: object))
        case .baseRefused(let object, let base): baseRefused(object.at(base), for: object, by: from)
        default: preconditionFailure("\(body) moves no object")
        }
    }

    // MARK: Sending

    /// Pushes an object. `need` is nil when the primary pushes its current state, which may be a removal. With
    /// `isOnlyCopy`, all data is checked for readability before any is sent. Otherwise a failed push could destroy the
    /// target's older version, which may be the last readable copy.
    func startPush(of object: ObjectID, at need: Version?, isOnlyCopy: Bool, options: PushOptions?, to target: OSDID) {
        let version = store.version(of: object)
        if let need, need != version || missing[object] != nil {
            send(.cannotPush(object, need: need), to: target)
            return
        }
        nextRead &+= 1
        let key = PushKey(target: target, object: object)
        let size = host.size(of: object) ?? 0
        let (ranges, plan) = planPush(of: object, size: size, options)
        // An object is not written while the primary pulls it. An object that fits into one part needs no check: it is
        // not sent if it cannot be read.
        let push = OutgoingPush(
            version: version, size: size, sending: ranges, plan: plan, serial: nextRead, isLocked: !isPrimary,
            isChecked: isOnlyCopy && size > host.tuning.part)
        transfers.update(key, push)
        continuePush(key)
    }

    /// Reads a chunk to check that the object is readable before it is sent.
    private func checkReadability(_ key: PushKey, _ push: OutgoingPush, _ range: Range<UInt64>) {
        let number = registerRead(PendingRead(purpose: .push(key, serial: push.serial)))
        host.read(key.object, offset: range.lowerBound, length: range.count, number: number, for: slot)
    }

    func continuePush(_ key: PushKey) {
        guard var push = transfers[key] else { return }
        let limit = UInt64(host.tuning.part)
        if let range = push.takeNextRangeToVerify(limit: limit) {
            transfers.update(key, push)
            return checkReadability(key, push, range)
        }
        backfills.forgetReportedVersion(key.object, on: key.target)
        if !push.isLocked {
            push.resize(to: host.size(of: key.object) ?? 0)
            if push.isNearEnd(limit: limit) {
                if !tryLockForPush(key, &push) { return }
            } else if push.isFirst, hasWithheldWrites(key) {
                return suspendPushForWrites(key, push)
            }
        }
        let range = push.takeNextRange(limit: limit)
        transfers.update(key, push)
        if let range {
            let number = registerRead(PendingRead(purpose: .push(key, serial: push.serial)))
            host.read(
                key.object, offset: range.lowerBound, length: range.count, number: number, for: slot)
        } else {
            sendPart(key, data: .empty)
        }
    }

    /// True while the object's newest writes may still be withheld from the member. The push must wait for them. With
    /// the first part, the member records the pushed version as missing, so that version must be in its log. Otherwise,
    /// if only this disk had the version and then failed, the object would stay missing permanently.
    private func hasWithheldWrites(_ key: PushKey) -> Bool {
        isBeingWritten(key.object) && members[key.target]?.withheld != nil
    }

    /// The push continues when the writes in progress on its object have finished.
    private func suspendPushForWrites(_ key: PushKey, _ push: OutgoingPush) {
        var push = push
        push.markAwaitingWrites()
        transfers.update(key, push)
        recovery.beginLockWait(of: key.object)
    }

    /// Once the writes in progress have finished, blocks writes to the object until the member has it. False when the
    /// object does not exist here, or the push has to wait.
    private func tryLockForPush(_ key: PushKey, _ push: inout OutgoingPush) -> Bool {
        recovery.lock(key.object)
        if isBeingWritten(key.object) {
            suspendPushForWrites(key, push)
            return false
        }
        push.lock(at: store.version(of: key.object))
        if push.version == .zero {
            transfers.end(key)
            send(.push(ObjectPart(object: key.object, version: .zero, exists: false, size: 0)), to: key.target)
            return false
        }
        if push.isRewritten { host.occurred(.writtenWhileSent) }
        return true
    }

    func pushReadCompleted(_ key: PushKey, serial: UInt32, _ outcome: ReadOutcome) {
        guard let push = transfers[key], push.serial == serial else { return }
        switch outcome {
        case .data(let data):
            guard push.checked != nil else { return sendPart(key, data: data) }
            continuePush(key)
        case .failed: handleUnsendablePush(key, push)
        }
    }

    private func handleUnsendablePush(_ key: PushKey, _ push: OutgoingPush) {
        transfers.end(key)
        if isPrimary {
            ownCopyFailed(key.object)
        } else {
            send(.cannotPush(key.object, need: push.version), to: key.target)
        }
    }

    /// The object's info, if the object's metadata matches it.
    private func verifiedInfo(of object: ObjectID, omap: UInt32) -> Bytes? {
        let attributes = host.attributes(of: object)
        guard let info = attributes.first(where: { $0.name == ObjectInfo.attribute })?.value,
            let known = try? ObjectInfo(decoding: info),
            known.digests(having: attributes) == MetadataDigests(attributes: MetadataDigest.of(attributes), omap: omap)
        else { return nil }
        return info
    }

    /// Splits a chunk that was read into data and holes. If a write has changed the holes since the read, its range is
    /// resent later.
    private func pieces(of object: ObjectID, for push: OutgoingPush, _ read: Bytes) -> [ObjectPart.Piece] {
        guard let start = push.reading.ranges.first?.lowerBound, let end = push.reading.ranges.last?.upperBound else {
            return []
        }
        let data = read.padded(to: Int(end - start))
        guard push.plan != nil else { return [.data(offset: start, data)] }
        let stored = RangeSet(host.extents(of: object, offset: start, length: end - start))
        let written = push.reading.intersection(stored).ranges.map { range -> ObjectPart.Piece in
            let isAll = range.count == data.count
            let bytes = isAll ? data : data[Int(range.lowerBound - start)..<Int(range.upperBound - start)]
            return bytes.isAllZero ? .zeros(range) : .data(offset: range.lowerBound, bytes)
        }
        // Holes come last. Otherwise they could free a unit that the data needs again.
        return written + push.reading.subtracting(stored).ranges.map { .hole($0) }
    }

    private func sendPart(_ key: PushKey, data: Bytes) {
        guard var push = transfers[key] else { return }
        var part = ObjectPart(object: key.object, version: push.version, exists: true, size: push.size)
        part.isFirst = push.isFirst
        if push.isFirst { part.plan = push.plan }
        part.pieces = pieces(of: key.object, for: push, data)
        let page = host.omap(
            of: key.object, after: push.omapAfter, prefix: .empty, limit: PGLimits.partEntries)
        part.omap = page.entries
        push.addOmap(page)
        part.isLast = push.isLocked && push.isFullyRead && !page.isCut
        if push.isFirst || (part.isLast && push.hasNewAttributes) {
            part.attributes = host.attributes(of: key.object).filter { $0.name != ObjectInfo.attribute }
        }
        if part.isLast {
            // A copy with wrong metadata must not spread.
            guard let info = verifiedInfo(of: key.object, omap: push.omapDigest) else {
                return handleUnsendablePush(key, push)
            }
            part.attributes.append(Attribute(ObjectInfo.attribute, info))
        }
        send(.push(part), to: key.target)
        guard !part.isLast else { return transfers.end(key) }
        push.recordPartSent(now: host.nowMilliseconds)
        transfers.update(key, push)
        if maySendNext(key, push) { continuePush(key) }
    }

    /// True if clients wait for the object, as far as this member knows.
    private func isUrgent(_ key: PushKey, _ push: OutgoingPush) -> Bool {
        push.isLocked || (recovery.inProgress[key.object]?.isUrgent ?? true)
    }

    /// True if the next chunk need not wait for the ack of the previous one.
    private func maySendNext(_ key: PushKey, _ push: OutgoingPush) -> Bool {
        push.unacknowledgedChunks < (isUrgent(key, push) || host.areClientsIdle ? PGLimits.partsInFlight : 1)
    }

    /// Handles the ack of a chunk, and sends the next one. Pauses first if clients are busy and none of them waits for
    /// the object.
    private func handlePartAck(_ key: PushKey) {
        guard let push = transfers.recordPartAck(key), push.stage == .awaitingConfirmation else { return }
        let took = host.nowMilliseconds - push.sentAt
        if !isUrgent(key, push), host.pause(push.serial, after: .recovery, for: slot, took: took) {
            transfers.pause(.push(key), push.serial)
        } else if maySendNext(key, push) {
            continuePush(key)
        }
    }

    /// Acknowledges a stored chunk. Pauses first if clients are busy and none of them waits for the object.
    func acknowledgePart(_ object: ObjectID, to osd: OSDID) {
        if isPrimary, let work = recovery.inProgress[object], !work.isUrgent {
            nextRead &+= 1
            let took = host.nowMilliseconds - work.partRequestedAt
            if host.pause(nextRead, after: .recovery, for: slot, took: took) {
                return transfers.pause(.confirmation(object, to: osd), nextRead)
            }
        }
        requestPart(of: object, from: osd)
    }

    /// Sends the ack of a chunk, which also requests the next one.
    private func requestPart(of object: ObjectID, from osd: OSDID) {
        recovery.recordPartRequest(of: object, now: host.nowMilliseconds)
        send(.partStored(object), to: osd)
    }

    /// A client waits for the object: its transfer no longer pauses.
    func expediteTransfer(of object: ObjectID) {
        recovery.expedite(object)
        for number in transfers.pauses(of: object) { pauseEnded(number) }
    }

    /// A pause is over.
    public func pauseEnded(_ number: UInt32) {
        if let erasure, erasure.pauseEnded(number) { return }
        guard let work = transfers.endPause(number) else { return }
        switch work {
        case .scrub: scrubMayResume()
        case .push(let key):
            if transfers[key]?.serial == number { continuePush(key) }
        case .confirmation(let object, let osd):
            if recovery.inProgress[object]?.source == osd { requestPart(of: object, from: osd) }
        }
    }
}
