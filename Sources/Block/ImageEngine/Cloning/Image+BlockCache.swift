import Protocol
import RADOS
import Storage
import Wire

/// Caching which blocks a clone owns.
///
/// The layers below the image never change. The set of the image's own blocks can be cached while no other client adds
/// to it.
///
/// Before a client writes, it notifies all clients that have the image open, and waits for their replies (`Takeover`).
/// The header lists that client as a possible writer. It also lists any client that writes without a takeover. So a
/// reader can use the cache too, if the header lists no possible writer and the reader's watch is certainly valid. A
/// writer would not wait for a reader whose watch has expired.
extension Image {
    /// True while the image's own blocks can be cached, because no other client adds to them. A path may be
    /// fenced before it learns of the next writer, so it never relies on that.
    public var mayRemember: Bool { snapshot != nil || tracker.path == nil && (isOnlyWriter || isIdle) }

    /// Caches the blocks that the image itself owns. A rollback by a Ceph client can also remove a clone's objects.
    func cacheOwnBlocks(_ own: OwnBlocks, isComplete: Bool, of object: UInt64, _ layering: Layering) {
        if !layering.hasWholeObjects || mayRemember { layering.cacheOwnBlocks(own, isComplete: isComplete, 0, object) }
    }

    /// Handles `ImageNaming.parentLosesData`. A read that has missed a block must not look for it in the parent later.
    package func parentLosesData(notification number: UInt64) {
        // A new generation would delay the reply to the hold. The empty reply keeps the parent as it is.
        guard tracker.hold.holder == nil else { return acknowledge(number, .empty) }
        layering?.invalidateOwnBlockCache()
        startNewGeneration()
        headerChanged(notification: number)
    }

    /// Always false for a clone that Ceph clients can write to, because they start writing before this client is
    /// notified.
    private var isIdle: Bool {
        guard let layering, !layering.hasWholeObjects, layering.hasOtherWriters == false else { return false }
        return hasValidWatch(at: objects.now)
    }

    /// True if a client that takes the image over would certainly wait for this one.
    func hasValidWatch(at now: UInt64) -> Bool {
        !isShutOut && now &- tracker.watch.lastRenewalTime < Self.idleNanoseconds
    }

    /// Much shorter than the watch timeout.
    private static var idleNanoseconds: UInt64 { UInt64(ImageLimits.leaseMilliseconds) * 1_000_000 }

    /// Whether the header must be checked for other possible writers. Only clients that are notified of takeovers need
    /// this.
    var checksForWriters: Bool {
        layering?.hasWholeObjects == false && snapshot == nil && tracker.ownership.state != .free
    }

    /// Reads the header once to find other possible writers. After that, the header is read whenever it changes.
    func checkForOtherWriters(_ layering: Layering) {
        if layering.hasOtherWriters == nil, checksForWriters, !tracker.watch.isRenewing { renew() }
    }

    /// Handles the result of reading the header. In `outputs`, the open handles follow the header's fields.
    func updateOtherWriters(_ outputs: [Bytes], _ header: ImageHeader) {
        guard let layering, outputs.count > ImageHeader.steps.count + 1 else { return }
        var reader = ByteReader(outputs[ImageHeader.steps.count])
        let openHandles = try? reader.readArray(atMost: Int(ImageLimits.listing)) { r throws(WireError) in
            try KeyValue(from: &r)
        }
        let isComplete = (try? reader.readBool()) == false
        let hasOthers =
            !isComplete || !header.activePaths.isEmpty
            || openHandles?.contains { handleRecord in
                handleRecord.key != ImageNaming.openHandleKey(cookie)
                    && (try? OpenHandleRecord(decoding: handleRecord.value))?.mayHaveWritten ?? true
            } ?? true
        // Another client may have had the image while our watch was not valid.
        let wasWatchValid = objects.now &- tracker.watch.lastRenewalTime < Self.idleNanoseconds
        if hasOthers != layering.hasOtherWriters || !wasWatchValid { layering.invalidateOwnBlockCache() }
        layering.hasOtherWriters = hasOthers
    }

    /// The layer that is known to hold all of an object range, so that no assembly is needed. Nil for data that the
    /// image itself certainly has.
    func soleLayer(of range: Range<UInt64>, in object: UInt64, _ layering: Layering) -> Int? {
        guard layering.isUniform, let own = completeCachedBlocks(0, object, layering), !own.has(anyOf: range),
            layout.bytes(of: object, before: layering.layers[0].overlap) >= range.upperBound
        else { return nil }
        if let opened = layering.soleLayers[object] { return opened }
        var hasSingleLayer = true
        for layer in 1..<layering.layers.count {
            let overlap = layering.layers[layer].overlap
            let own = overlap > 0 ? completeCachedBlocks(layer, object, layering) : .whole
            guard let own else { return nil }
            if own.contains(range) {
                if hasSingleLayer, own.isWhole { layering.recordSoleLayer(opened: layer, of: object) }
                return layer
            }
            let displayName = layout.bytes(of: object, before: overlap)
            guard !own.has(anyOf: range), displayName >= range.upperBound else { return nil }
            hasSingleLayer = hasSingleLayer && own == .none && displayName == layout.objectSize
        }
        return nil
    }

    /// Submits a part that a single ancestor can serve.
    func submitRead(
        _ range: Range<UInt64>, _ object: UInt64, of layer: Int, _ part: RequestPart, _ layering: Layering
    ) {
        let step = ObjectOperation.read(offset: range.lowerBound, length: UInt32(range.count))
        submit([step], on: object, of: layering.layers[layer], layer, .part(part))
    }
}

extension OwnBlocks {
    /// True if the object owns any block that the range touches.
    fileprivate func has(anyOf range: Range<UInt64>) -> Bool {
        self != .none && segments(in: range).contains(where: \.isOwn)
    }
}
