import CephWire
import ImageFormat
import ObjectClass
import Protocol
import Storage
import Wire

/// Extra steps for the requests of Ceph's clients on image objects, so that Nacre's commands and gateways know about
/// these clients.
package enum ImageRequests {
    /// The steps to append to a request. Outputs are matched to steps by index, so nothing may be inserted between
    /// them. `mayWrite` returns whether the client's key allows changes to the object.
    package static func extraSteps(
        to steps: [ObjectOperation], on object: Bytes, mayWrite: () -> Bool
    ) throws(WireError) -> [ObjectOperation] {
        if isData(object) {
            return steps.contains(where: \.isWrite) && steps.allSatisfy(isDiscard) ? [.tryWhenFull] : []
        }
        if nameStarts(object, with: ImageNaming.idPrefix) {
            var claims: [ObjectOperation] = []
            for step in steps { if let claim = try stepToStoreID(step) { claims.append(claim) } }
            return claims
        }
        // Moving an image to the trash is part of freeing space.
        if object.array == ImageNaming.trash.bytes { return steps.contains(where: \.isWrite) ? [.tryWhenFull] : [] }
        guard isHeaderObject(object) else { return [] }
        let records = steps.compactMap { step -> ObjectOperation? in
            switch step {
            // A watch renewal is preceded by a guard call.
            case .watch(let cookie, _) where !steps.contains(where: \.isCall):
                guard mayWrite() else { return CephSteps.makeCallStep("may_open") }
                return CephSteps.makeCallStep("open", changes: true) { $0.writeU64(cookie) }
            case .unwatch(let cookie): return mayWrite() ? .removeOmap(keys: [ImageNaming.openHandleKey(cookie)]) : nil
            default: return nil
            }
        }
        return records + (steps.contains(where: \.isWrite) && steps.allSatisfy(needsLittleSpace) ? [.tryWhenFull] : [])
    }

    /// True for an object with data of an image.
    package static func isData(_ object: Bytes) -> Bool { nameStarts(object, with: ImageNaming.dataMark) }

    /// True for the header of an image.
    package static func isHeaderObject(_ object: Bytes) -> Bool { nameStarts(object, with: ImageNaming.headerPrefix) }

    /// True for steps that only do a copy-up. Clients send them without a snapshot context, so that the data becomes
    /// part of all snapshots.
    package static func isCopyUpOnly(_ steps: [ObjectOperation]) -> Bool {
        guard case .call(let call)? = steps.first, call.className == ImageClass.name,
            ["copyup", "sparse_copyup"].contains(call.method)
        else { return false }
        return steps.dropFirst().allSatisfy { $0 == .create(exclusive: false) || $0 == .tryWhenFull }
    }

    /// The clone that these steps detach from its parent, with the parent's snapshot.
    package static func detachedClone(
        _ steps: [ObjectOperation]
    ) -> (pool: PoolID, namespace: Name, id: String, snap: SnapID)? {
        let child = input(of: "child_detach", in: steps).flatMap { try? ImageClass.decodeChild($0) }
        return child.map { ($0.pool, $0.namespace, $0.id, $0.snap) }
    }

    /// The snapshot that these steps remove, or the head if they remove its parent.
    package static func snapReleasingParent(_ steps: [ObjectOperation]) -> SnapID? {
        if input(of: "parent_detach", in: steps) != nil { return SnapID.head }
        return input(of: "snapshot_remove", in: steps).flatMap { try? ImageClass.decodeSnapID($0) }
    }

    private static func input(of method: String, in steps: [ObjectOperation]) -> Bytes? {
        for case .call(let call) in steps where call.className == ImageClass.name && call.method == method {
            return call.input
        }
        return nil
    }

    private static func nameStarts(_ object: Bytes, with prefix: String) -> Bool {
        let prefix = Bytes(prefix)
        return object.count > prefix.count && object[0..<prefix.count] == prefix
    }

    // MARK: Full clusters

    /// True for the steps of a discard. In a clone, it leaves an empty object.
    private static func isDiscard(_ step: ObjectOperation) -> Bool {
        switch step {
        case .stat, .assertExists, .create, .truncate, .zero, .remove: true
        case .call(let call): call.className == CephSteps.className
        default: false
        }
    }

    /// True for the steps by which an image is opened, locked, resized and closed. New images and snapshots wait for
    /// space, because their data would need it.
    private static func needsLittleSpace(_ step: ObjectOperation) -> Bool {
        switch step {
        case .stat, .assertExists, .watch, .unwatch: true
        case .call(let call):
            !["create", "snapshot_add"].contains(call.method) && call.input.count <= OperationLimits.sizeWhenFull
        default: false
        }
    }

    // MARK: Names and openings

    /// Nacre's guards compare only omap values, so a write of the id also stores it in the omap.
    private static func stepToStoreID(_ step: ObjectOperation) throws(WireError) -> ObjectOperation? {
        let data: Bytes
        switch step {
        case .write(0, let written), .writeFull(let written): data = written
        default: return nil
        }
        var reader = ByteReader(data)
        let id = try reader.readString(atMost: FormatLimits.idBytes)
        return .setOmap(entries: [KeyValue(ImageNaming.claimedID, Bytes(id))])
    }

    static func register(in classes: inout ObjectClasses) {
        classes.register(CephSteps.className, "may_open", changes: false) { context, _ throws(ClassFailure) in
            try StoredHeader(context).requireAllowed(.open, context)
            return .empty
        }
        classes.register(CephSteps.className, "open", changes: true) { context, input throws(ClassFailure) in
            let cookie = try decodeInput(input) { r throws(WireError) in try r.readU64() }
            let header = try StoredHeader(context)
            try header.requireAllowed(.open, context)
            // With the lock, only the owner can have writes in flight, and the header already records the owner.
            if try header.hasLock {
                let silent = try context.readOpenClients().filter(\.isSilentCephClient)
                if !silent.isEmpty { try context.removeOmapKeys(silent.map(\.key)) }
            }
            let record = OpenHandleRecord(client: context.client, mayHaveWritten: true, peers: [context.clientName])
            try context.setOmap(ImageNaming.openHandleKey(cookie), record.encoded)
            return .empty
        }
    }
}

extension ObjectOperation {
    fileprivate var isCall: Bool { if case .call = self { true } else { false } }
}
