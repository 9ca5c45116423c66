import Protocol
import Storage
import Wire

/// Pushes and pulls of whole objects between members.
extension PlacementGroup {
    func receivedTransfer(_ body: PGMessage.Body, from: OSDID) {
        switch body {
        case .pull(let object, let need, let isOnlyCopy):
            guard from == primary, range.contains(object) else { return }
            startPush(of: object, at: need, isOnlyCopy: isOnlyCopy, to: from)
        case .push(let part): if range.contains(part.object) { store(part, from: from) }
        case .partStored(let object): partStored(PushKey(target: from, object: object))
        case .pushed(let object, let version): pushStored(object, version, by: from)
        case .cannotPush(let object, _): pullFailed(object, from: from)
        case .noRoom(let object): pushRefused(PushKey(target: from, object: object))
        default: preconditionFailure("\(body) moves no object")
        }
    }

    // MARK: Sending

    /// Pushes an object. `need` is nil when the primary pushes its current state, which may be that the object does not
    /// exist. With `isOnlyCopy`, it sends nothing before it has read the whole object, because the target's older
    /// version may be all that is left.
    func startPush(of object: ObjectID, at need: Version?, isOnlyCopy: Bool, to target: OSDID) {
        let version = version(of: object)
        if let need, need != version || missing[object] != nil {
            send(.cannotPush(object, need: need), to: target)
            return
        }
        nextRead &+= 1
        let key = PushKey(target: target, object: object)
        let size = host.size(of: object) ?? 0
        // An object is not written while the primary pulls it. An object that fits into one part needs no check: it is
        // not sent if it cannot be read.
        let push = OutgoingPush(
            version: version, size: size, serial: nextRead, isLocked: !isPrimary,
            isChecked: isOnlyCopy && size > host.tuning.part)
        transfers.update(key, push)
        continuePush(key)
    }

    /// Reads a chunk to check that the object is readable before it is sent.
    private func check(_ key: PushKey, _ push: OutgoingPush, from offset: UInt64) {
        let number = newRead(PendingRead(purpose: .push(key, serial: push.serial)))
        let length = min(UInt64(host.tuning.part), push.size - offset)
        host.read(key.object, offset: offset, length: Int(length), number: number, for: slot)
    }

    func continuePush(_ key: PushKey) {
        guard var push = transfers[key] else { return }
        if let checked = push.checked {
            if checked < push.size { return check(key, push, from: checked) }
            push.endCheck()
        }
        backfills.replace(key.object, on: key.target)
        let limit = UInt64(host.tuning.part)
        if !push.isLocked {
            push.resize(to: host.size(of: key.object) ?? 0)
            if push.size - min(push.size, push.offset) <= limit {
                if !lock(key, &push) { return }
            } else if push.isFirst, isWithheld(key) {
                return awaitWrites(key, push)
            }
        }
        let range = push.read(limit: limit)
        transfers.update(key, push)
        if let range {
            let number = newRead(PendingRead(purpose: .push(key, serial: push.serial)))
            host.read(
                key.object, offset: range.lowerBound, length: range.count, number: number, for: slot)
        } else {
            sendPart(key, data: .empty)
        }
    }

    /// True while the newest writes to the object may be withheld from the member. When it stores the first part, it
    /// records which version it lacks, and its log must name that version. Otherwise, if this disk alone had the
    /// version and is lost, the member would lack it permanently.
    private func isWithheld(_ key: PushKey) -> Bool {
        isWritten(key.object) && members[key.target]?.withheld != nil
    }

    /// The push continues when the writes in progress on its object have finished.
    private func awaitWrites(_ key: PushKey, _ push: OutgoingPush) {
        var push = push
        push.awaitWrites()
        transfers.update(key, push)
        recovery.awaitWrites(of: key.object)
    }

    /// Once the writes in progress have finished, blocks writes to the object until the member has it. False when the
    /// object does not exist here, or the push has to wait.
    private func lock(_ key: PushKey, _ push: inout OutgoingPush) -> Bool {
        recovery.lock(key.object)
        if isWritten(key.object) {
            awaitWrites(key, push)
            return false
        }
        push.lock(at: version(of: key.object))
        if push.version == .zero {
            transfers.end(key)
            send(.push(ObjectPart(object: key.object, version: .zero, exists: false, size: 0)), to: key.target)
            return false
        }
        if push.isRewritten { host.occurred(.writtenWhileSent) }
        return true
    }

    func pushRead(_ key: PushKey, serial: UInt32, _ outcome: ReadOutcome) {
        guard var push = transfers[key], push.serial == serial else { return }
        switch outcome {
        case .data(let data):
            guard push.checked != nil else { return sendPart(key, data: data) }
            push.addChecked(UInt64(host.tuning.part))
            transfers.update(key, push)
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

    private func sendPart(_ key: PushKey, data: Bytes) {
        guard var push = transfers[key] else { return }
        var part = ObjectPart(object: key.object, version: push.version, exists: true, size: push.size)
        part.isFirst = push.isFirst
        part.offset = push.reading?.lowerBound ?? push.offset
        // Data that is all zeros need not be sent: if nothing else was sent for this range, the object's size makes it
        // read as zeros.
        if push.isReadAgain || !data.isAllZero { part.data = data }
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
        push.sentPart(now: host.nowMilliseconds)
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
    private func partStored(_ key: PushKey) {
        guard let push = transfers.partStored(key), push.stage == .awaitingConfirmation else { return }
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
        recovery.partRequested(of: object, now: host.nowMilliseconds)
        send(.partStored(object), to: osd)
    }

    /// A client waits for the object: its transfer no longer pauses.
    func expediteTransfer(of object: ObjectID) {
        recovery.expedite(object)
        for number in transfers.pauses(of: object) { pauseEnded(number) }
    }

    /// A pause is over.
    public func pauseEnded(_ number: UInt32) {
        if let resume = audit.pauses.removeValue(forKey: number) { return resume() }
        guard let work = transfers.endPause(number) else { return }
        switch work {
        case .scrub: scrubMayResume()
        case .push(let key):
            if transfers[key]?.serial == number { continuePush(key) }
        case .confirmation(let object, let osd):
            if recovery.inProgress[object]?.source == osd { requestPart(of: object, from: osd) }
        }
    }

    // MARK: Receiving

    /// False if the chunk has an internal attribute that this PG cannot decode.
    private func isReadable(_ part: ObjectPart) -> Bool {
        part.attributes.allSatisfy { attribute in
            switch attribute.name {
            case ObjectInfo.attribute: (try? ObjectInfo(decoding: attribute.value)) != nil
            case Self.snapshotsAttribute where part.object.snap == .head:
                (try? SnapSet(decoding: attribute.value)) != nil
            case Self.snapshotsAttribute: (try? CloneRecord(decoding: attribute.value)) != nil
            case ObjectLayout.attribute where isErasureCoded:
                (try? ObjectLayout.Summary(decoding: attribute.value)) != nil
            default: true
            }
        }
    }

    /// The number of objects that are being pushed to this copy.
    public var arrivals: Int {
        isPrimary ? recovery.inProgress.values.count { $0.source != nil } : copy.arriving.count
    }

    /// Whether this copy has space for an object. An incomplete copy takes nothing from the reserve, and accepts
    /// objects beyond its backfill position only while it may be backfilled. Objects without data need no space.
    private func canStore(for part: ObjectPart) -> Bool {
        if info.isComplete || part.size == 0 { return host.mayRecover(withData: part.size > 0) }
        return info.lastBackfill.covers(part.object) ? !host.isFull : mayBeBackfilled
    }

    /// Stores a part of an object. The object counts as present only with the last part. Until then it has no version,
    /// and is recorded as missing with no version here.
    func store(_ part: ObjectPart, from osd: OSDID) {
        if isPrimary {
            guard isActivated, recovery.inProgress[part.object]?.source == osd else { return }
        } else {
            guard phase == .replica(activated: true), osd == primary else { return }
        }
        guard part.isFirst || copy.arriving.contains(part.object), isReadable(part) else { return }
        let object = part.object
        if part.isFirst, part.exists, !isPrimary, !canStore(for: part) {
            copy.abortArrival(of: object)
            return send(.noRoom(object), to: osd)
        }
        // The info comes with the last part, and must have the version that the part names.
        let description = part.attributes.last { $0.name == ObjectInfo.attribute }?.value ?? .empty
        if part.isLast, part.exists, (try? ObjectInfo(decoding: description))?.version != part.version { return }
        var steps: [Transaction.Operation] = []
        if part.isFirst {
            steps += removalFromIndex(of: object)
            steps.append(.remove(object))
            if part.exists { steps.append(.touch(object)) }
            steps += additionToIndex(of: part)
        }
        for attribute in part.attributes where attribute.name != ObjectInfo.attribute && part.exists {
            steps.append(.setAttribute(object, name: attribute.name, value: attribute.value))
        }
        if !part.data.isEmpty { steps.append(.write(object, offset: part.offset, data: part.data)) }
        if !part.omap.isEmpty { steps.append(.setOmap(object, entries: part.omap)) }
        guard part.isLast else {
            if part.isFirst { steps += copy.beginArrival(of: object, need: part.version) }
            commit(Transaction(steps), .partStored(object, interval: interval, from: osd))
            return
        }
        if part.exists {
            steps.append(.truncate(object, size: part.size))
            steps.append(.setAttribute(object, name: ObjectInfo.attribute, value: description))
        }
        steps += copy.have(object)
        commit(Transaction(steps), .objectStored(object, part.version, interval: interval, from: osd))
    }
}
