import Protocol
import Storage
import Wire

/// Stores the objects that other members push, and the progress of this copy's backfill.
final class PushReceiver<Host: PGHost>: PGComponent<Host>, ChangesCopy, UsesKeeper, ReadsRecovery, UsesRecoverer,
    UsesErasure
{
    /// True if this copy has refused a backfill in this interval, because its remaining space is reserved for clients.
    private var wasRefused = false
    /// True if this copy has had no space for an object of its backfill since it last refused a reservation.
    private var hasRefusedObject = false

    func cancel() {
        (wasRefused, hasRefusedObject) = (false, false)
        copy.endInterval()
        host.releaseReservation(.beingBackfilled, for: slot)
    }

    /// Stores a part of an object. The object counts as present only with the last part. Until then it has no version,
    /// and is recorded as missing with no version here.
    func storeReceivedPart(_ part: ObjectPart, from osd: OSDID) {
        let object = part.object
        if isPrimary {
            guard isActivated, recovery.inProgress[object]?.source == osd else { return }
        } else {
            guard phase == .replica(activated: true), osd == primary else { return }
        }
        guard part.isFirst || copy.arriving[object] != nil, hasDecodableAttributes(part) else { return }
        // The object info comes with the last part, and its version must match the part's.
        let description = part.attributes.last { $0.name == ObjectInfo.attribute }?.value ?? .empty
        if part.isLast, part.exists, (try? ObjectInfo(decoding: description))?.version != part.version { return }
        var (steps, space) = ([Transaction.Operation](), 0)
        if part.isFirst {
            copy.abortIncomingPush(of: object)
            if let base = part.plan?.base, !isUsable(base, for: part) {
                return refusePushBase(base, of: object, from: osd)
            }
            space = spaceNeeded(for: part)
            guard !part.exists || mayUseSpace(space, for: part) else { return refusePush(object, from: osd) }
            steps = initialOperations(of: part)
        }
        if part.exists { steps += contentOperations(of: part, description: description) }
        guard host.hasSpace(for: Transaction(steps)) else { return refusePush(object, from: osd) }
        if let head = replacedHead(by: part) { steps += copy.discardOutdated(head) }
        guard !part.isLast else {
            steps += copy.clearMissing(object)
            keeper.commit(Transaction(cold: steps), .objectStored(object, part.version, interval: interval, from: osd))
            if part.exists, object.snap != .head, !part.keepsData { sharing.restore(from: object, in: range) }
            return
        }
        if part.isFirst { steps += copy.beginIncomingPush(of: object, need: part.version, taking: space) }
        copy.continueIncomingPush(of: object, taking: part.pieces.reduce(0) { $0 + $1.written })
        keeper.commit(Transaction(cold: steps), .partStored(object, interval: interval, from: osd))
    }

    // MARK: Checks

    /// False if the chunk has an internal attribute that this PG cannot decode.
    private func hasDecodableAttributes(_ part: ObjectPart) -> Bool {
        part.attributes.allSatisfy { attribute in
            switch attribute.name {
            case ObjectInfo.attribute: (try? ObjectInfo(decoding: attribute.value)) != nil
            case Name.snapshotsAttribute where part.object.snap == .head:
                (try? SnapSet(decoding: attribute.value)) != nil
            case Name.snapshotsAttribute: (try? CloneRecord(decoding: attribute.value)) != nil
            case ObjectLayout.attribute where isErasureCoded:
                (try? ObjectLayout.Summary(decoding: attribute.value)) != nil
            default: true
            }
        }
    }

    /// True if this copy has the base in that version, and knows of no damage that the object would inherit from it.
    private func isUsable(_ base: PushBase, for part: ObjectPart) -> Bool {
        let (object, source) = (part.object, part.object.at(base.snap))
        guard base.version != .zero, let info = intactInfo(of: source),
            info.version == base.version || info.dataVersion == base.version
        else { return false }
        if source == object { return true }
        // Only an outdated head may be replaced.
        let isOutdated = missing[source] != nil || source.snap == .head && !self.info.lastBackfill.covers(source)
        guard (source.snap == .head) == isOutdated,
            host.omapSize(of: source, limit: SnapLimits.clonedOmap) <= SnapLimits.clonedOmap
        else { return false }
        // The bad blocks of a damaged object may be those that it shares with the base.
        let isDamaged = host.attribute(ObjectInfo.attribute, of: object) != nil && intactInfo(of: object) == nil
        return !isDamaged || part.plan?.rights.contains(.repairFromBase) == true
    }

    /// The info that this copy has of an object, which may be outdated; nil if it is absent or damaged.
    private func intactInfo(of object: ObjectID) -> ObjectInfo? {
        guard let info = host.attribute(ObjectInfo.attribute, of: object).flatMap({ try? ObjectInfo(decoding: $0) })
        else { return nil }
        return (missing[object]?.have ?? info.version) == info.version ? info : nil
    }

    /// The outdated local head, if the pushed clone uses it as its base and so replaces it.
    private func replacedHead(by part: ObjectPart) -> ObjectID? {
        part.isFirst && part.plan?.base?.snap == .head && part.object.snap != .head ? part.object.head : nil
    }

    /// By how much the whole push makes the store grow. The units of the copy that it replaces are used again or freed.
    private func spaceNeeded(for part: ObjectPart) -> Int {
        guard let plan = part.plan else { return Int(part.size) }
        return host.spaceNeeded(toWrite: plan.units, of: replacedHead(by: part) ?? part.object)
    }

    /// Whether the push may use this much space. An incomplete copy never uses the reserve. It accepts objects beyond
    /// its backfill position only while backfill is allowed.
    private func mayUseSpace(_ space: Int, for part: ObjectPart) -> Bool {
        let usesReserve = part.plan?.rights.contains(.reserve) ?? true
        if space > 0, !usesReserve, erasure?.shouldRefuseOverlayWrites(of: part.object) == true { return false }
        guard !info.isComplete, space > 0 else {
            return host.mayRecover(space, usingReserve: usesReserve)
        }
        return (info.lastBackfill.covers(part.object) || mayBeBackfilled) && host.mayRecover(space, usingReserve: false)
    }

    private func refusePushBase(_ base: PushBase, of object: ObjectID, from osd: OSDID) {
        isPrimary
            ? recoverer.baseRefused(object.at(base.snap), for: object, by: me)
            : send(.baseRefused(object, base: base.snap), to: osd)
    }

    private func refusePush(_ object: ObjectID, from osd: OSDID) {
        copy.abortIncomingPush(of: object)
        if !info.lastBackfill.covers(object) { hasRefusedObject = true }
        isPrimary ? recoverer.pullRefused(object) : send(.outOfSpace(object), to: osd)
    }

    // MARK: Operations

    /// The operations that reset the local object to a clone of the base, or to holes.
    private func initialOperations(of part: ObjectPart) -> [Transaction.Operation] {
        let object = part.object
        var steps = snapIndex.removal(of: object)
        if let base = part.plan?.base.map({ object.at($0.snap) }) {
            if base != object { steps.append(.clone(base, to: object)) }
            steps += host.attributes(of: base).map { .removeAttribute(object, name: $0.name) } + [.clearOmap(object)]
        } else {
            steps.append(.remove(object))
        }
        if let head = replacedHead(by: part) { steps.append(.remove(head)) }
        // Set the size before writing data, so that the store does not allocate it as a small object.
        if part.exists { steps.append(.truncate(object, size: part.size)) }
        return steps + snapIndex.addition(of: part)
    }

    private func contentOperations(of part: ObjectPart, description: Bytes) -> [Transaction.Operation] {
        let object = part.object
        var steps: [Transaction.Operation] = part.attributes.filter { $0.name != ObjectInfo.attribute }.map {
            .setAttribute(object, name: $0.name, value: $0.value)
        }
        steps += part.dataOperations
        if !part.omap.isEmpty { steps.append(.setOmap(object, entries: part.omap)) }
        guard part.isLast else { return steps }
        return steps + [
            .truncate(object, size: part.size), .setAttribute(object, name: ObjectInfo.attribute, value: description),
        ]
    }

    // MARK: Backfill

    /// Whether this incomplete copy may accept backfill. Normally the remaining space is reserved for clients. But if
    /// the PG has too few complete copies to serve, this copy accepts at the second request, because another member may
    /// have had space.
    private var mayBeBackfilled: Bool { host.acceptsBackfill || (!mayServe && wasRefused && !host.isFull) }

    func reservationGranted() {
        guard case .replica = phase, let primary else { return host.releaseReservation(.beingBackfilled, for: slot) }
        // An object may not fit although backfill is allowed. The primary would send it again at once.
        let canAccept = mayBeBackfilled && !hasRefusedObject
        if !canAccept { (wasRefused, hasRefusedObject) = (true, false) }
        send(.reserved(canAccept), to: primary)
        if !canAccept { host.releaseReservation(.beingBackfilled, for: slot) }
    }

    /// Records that this copy is valid up to an object, except for the objects in `missingItems`.
    func recordBackfillProgress(_ object: ObjectID, except missingItems: [MissingObject]) {
        guard phase == .replica(activated: true), !info.isComplete, missingItems.allSatisfy(keeper.mayBeMissing) else {
            return
        }
        guard !missingItems.isEmpty || !info.lastBackfill.covers(object) else { return }
        let position = info.lastBackfill.covers(object) ? info.lastBackfill : .upTo(object)
        keeper.commit(Transaction([copy.advanceBackfill(to: position, except: missingItems)]))
    }

    /// Marks this copy complete: it has every object except those in `missingItems`.
    func completeBackfill(except missingItems: [MissingObject], primary: OSDID) {
        guard phase == .replica(activated: true), missingItems.allSatisfy(keeper.mayBeMissing) else { return }
        host.releaseReservation(.beingBackfilled, for: slot)
        keeper.commit(
            Transaction([copy.advanceBackfill(to: .complete, except: missingItems)]),
            .backfillStored(interval: interval, primary: primary))
    }
}

extension ObjectPart {
    /// True if this part is a whole push that writes no data, and starts from the receiver's copy of the object.
    fileprivate var keepsData: Bool { plan.map { $0.base?.snap == object.snap && $0.units.isEmpty } ?? false }

    /// The operations that store the pieces.
    var dataOperations: [Transaction.Operation] {
        pieces.map { piece in
            switch piece {
            case .data(let offset, let data): .write(object, offset: offset, data: data)
            case .zeros(let range):
                .write(object, offset: range.lowerBound, data: Bytes(repeating: 0, count: range.count))
            case .hole(let range): .zero(object, offset: range.lowerBound, length: UInt64(range.count))
            }
        }
    }
}
