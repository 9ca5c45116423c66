import Protocol
import Storage
import Wire

/// The fast path for plain overwrites: a single write within an object's size that creates no clone, in a PG whose
/// members all have the object. It needs no draft and no list of operations, and stores the same bytes as the general
/// path. Admission, resends and completion are the same for both.
extension PlacementGroup {
    /// Submits the request as a `FlatWrite`, or makes it wait for a load. Returns false if it needs the general path.
    func tryFlatWrite(_ request: OperationRequest, _ client: SessionID) -> Bool {
        guard request.steps.count == 1, case .write(var offset, var data) = request.steps[0], !data.isEmpty,
            data.count <= Overwrite.longest, request.dialect?.optionalSteps.isEmpty != false, takesFlatWrites
        else { return false }
        let object = request.object
        guard loadIfNeeded(.write(object, offset: offset, length: UInt64(data.count)), for: request, client) else {
            return true
        }
        guard let size = host.size(of: object), offset + UInt64(data.count) <= size,
            copy.log.outcome(of: request.id) == nil, postponed.blockingErrno(to: request) == nil
        else { return false }
        if (offset | UInt64(data.count)) % PGLimits.blockSize != 0 {
            guard let whole = host.widened(object, offset: offset, data: data) else { return false }
            (offset, data) = whole
        }
        guard let write = prepareFlatWrite(of: data, at: offset, size: size, for: request) else { return false }
        let message = PGMessage(group: id, interval: interval, body: .flatWrite(write))
        let (version, span) = (write.entry.version, request.span)
        writes.append(
            PendingWrite(
                version: version, object: object, span: span, prior: write.entry.prior, client: client,
                request: request.id, outputs: PendingWrite.outputsOfWrite, errno: 0, watch: nil, message: message))
        requests.begin(.write(span), of: object)
        host.occurred(.flatWrite)
        host.send(message, to: others)
        apply(write, .write(version, interval: interval))
        return true
    }

    /// Only the general path handles layouts, recovery, a full PG and the trimming of the log.
    private var takesFlatWrites: Bool {
        host.flags.level.supports(.flatWrites) && !isErasureCoded && !recovery.isWorking
            && copy.log.entries.count < host.tuning.logCut && hasSpace
    }

    /// Computes what the write stores, and counts it in the totals. Nil if it has to record a new snapshot first, or
    /// the object has lost blocks.
    private func prepareFlatWrite(of data: Bytes, at offset: UInt64, size: UInt64, for request: OperationRequest)
        -> FlatWrite?
    {
        let object = request.object
        let before = store.objectInfo(of: object)
        guard before.version != .zero, !before.hasAmbiguousNames else { return nil }
        // Most objects have no attributes, which their digest shows.
        guard before.digests.attributes == 0 || store.lostBlocks(of: object) == nil else { return nil }
        var digests = before.digests
        var changedSet: Bytes?
        if before.flags.isEmpty {
            guard request.context.isNone else { return nil }
        } else {
            guard before.flags == .hasSnapshots, let stored = host.attribute(Name.snapshotsAttribute, of: object)
            else { return nil }
            var set = StoreView<Host>.snapSet(stored, of: object)
            guard request.context.sequence <= set.sequence else { return nil }
            let shared = set.overlap.bytes(upTo: size)
            if set.changed(offset: offset, length: UInt64(data.count)) {
                let encoded = set.encoded
                digests.attributes &-= MetadataDigest.of(Name.snapshotsAttribute, stored)
                digests.attributes &+= MetadataDigest.of(Name.snapshotsAttribute, encoded)
                changedSet = encoded
                if totals.hasCounted(object) {
                    totals.recordChange(
                        from: VersionBytes(whole: size, shared: shared),
                        to: VersionBytes(whole: size, shared: set.overlap.bytes(upTo: size)))
                }
            }
        }
        let logsBlocks = host.flags.level.supports(.deltaTransfers)
        let entry = LogEntry(
            kind: .modify, object: object, version: nextVersion(), prior: before.version, request: request.id,
            changed: logsBlocks ? BlockSpan(touching: offset..<offset + UInt64(data.count)) : nil)
        let info = ObjectInfo(
            version: entry.version, modified: request.dialect?.modified ?? host.wallNanoseconds, digests: digests,
            flags: before.flags)
        return FlatWrite(
            entry, stored: PGKeys.entry(entry), in: id, info: info.encoded, snapSet: changedSet, offset: offset,
            data: data)
    }

    /// Applies a flat write on a replica.
    func applyReplicatedFlatWrite(_ write: FlatWrite, from osd: OSDID) {
        let version = write.entry.version
        guard checkIsNextInLog(CollectionOfOne(write.entry), from: osd),
            PGKeys.isLogKey(write.change.logEntry.key, of: version)
        else { return }
        guard host.hasSpace(for: write.change) || !refuseWrite(version, from: osd) else { return }
        let span = ObjectSpan(offset: write.change.offset, length: UInt64(write.change.data.count))
        unconfirmed.add(version, to: write.entry.object, span: span)
        if !reads.isEmpty { invalidateReads(of: write.entry.object) }
        apply(write, .replica(version, interval: interval, primary: osd))
    }

    private func apply(_ write: FlatWrite, _ purpose: CommitPurpose) {
        copy.append(write.entry)
        commits.append(purpose)
        host.commit(write.change, for: slot)
    }
}
