import ClusterMap
import Protocol
import Storage
import Wire

/// Reads this member's objects into scrub maps, and sends each map to the primary that asked for it. It reads a bounded
/// amount in each turn of the event loop.
final class ScrubMapReader<Host: PGHost>: PGComponent<Host>, UsesReader, UsesScrubber {
    private var scrubMaps = ScrubMapBuilder()

    /// Starts building a scrub map for the primary.
    func build(serial: UInt32, _ window: ScrubWindow, isDeep: Bool, for requester: OSDID) {
        var objects: [ObjectID] = []
        var (previous, through): (ObjectID?, ObjectID?)
        switch window {
        case .object(let object): if host.size(of: object) != nil { objects = [object] }
        case .range(let after, _):
            previous = after
            objects = host.objects(in: range, after: after, limit: ScrubLimits.entries)
            if objects.count == ScrubLimits.entries { through = objects.last }
            objects.removeAll { !window.contains($0) }
            if let end = through, !window.contains(end) { through = nil }
            if isDeep {
                // The window includes all versions of its last object, which may be too much data for writes to wait
                // for.
                let count = objects.count
                objects = store.deepScrubBatch(objects)
                if objects.count < count { through = objects.last }
            }
        }
        let number = nextSerial()
        scrubMaps.begin(
            ScrubMapBuilder.ScrubMap(
                to: requester, serial: serial, isDeep: isDeep, number: number, objects: objects, through: through),
            after: previous)
        continueScrubMap(number)
    }

    /// Continues a scrub map until it is complete, has to wait for data, or has read enough in this turn.
    private func continueScrubMap(_ number: UInt32) {
        var budget = ScrubLimits.omapEntries
        while let step = scrubMaps.nextStep(of: number) {
            switch step {
            case .omap(let object, let after):
                guard budget > 0 else { return host.requestScrubStep(for: slot, isUrgent: true) }
                let page = host.omap(of: object, after: after, prefix: .empty, limit: budget)
                scrubMaps.add(page, to: number)
                // A partial page is enough for this turn, even if it has few entries.
                budget = page.isCut ? 0 : budget - page.entries.count
            case .data(let object, let offset, let verified) where offset < host.size(of: object) ?? 0:
                return read(object, from: offset, after: verified, for: number)
            case .data(let object, _, _):
                sharing.restore(of: object)
                host.checkIndex(of: object)
                fallthrough
            case .attributes(let object):
                scrubMaps.add(host.attributes(of: object), size: host.size(of: object) ?? 0, to: number)
            case .finish: return sendScrubMap(number)
            }
        }
    }

    /// The digest of a later version follows from the checksums of its whole blocks. Only its own blocks are read.
    private func read(_ object: ObjectID, from offset: UInt64, after verified: ObjectID?, for number: UInt32) {
        let read = reader.registerRead(PendingRead(purpose: .scrub(number)))
        let whole = Int((host.size(of: object) ?? 0) / PGLimits.blockSize * PGLimits.blockSize) - Int(offset)
        let limit = host.tuning.scrubRead
        guard let verified, whole > 0, offset % PGLimits.blockSize == 0 else {
            scrubMaps.beginReading(.data, for: number)
            return host.read(object, offset: offset, length: limit, number: read, for: slot)
        }
        scrubMaps.beginReading(.checksums, for: number)
        host.verify(object, offset: offset, length: min(whole, limit), after: verified, number: read, for: slot)
    }

    func readCompleted(_ number: UInt32, _ outcome: ReadOutcome) {
        if scrubMaps.add(outcome, to: number) { continueScrubMap(number) }
    }

    /// Continues the scrub maps that waited for another turn of the OSD's event loop.
    func resume() {
        for number in scrubMaps.waiting { continueScrubMap(number) }
    }

    private func sendScrubMap(_ number: UInt32) {
        guard let scrubMap = scrubMaps.finish(number) else { return }
        if scrubMap.requester == me {
            scrubber.receivedScrubMap(
                serial: scrubMap.serial, scrubMap.entries, through: scrubMap.through, by: me)
        } else {
            send(
                .scrub(.examined(serial: scrubMap.serial, scrubMap.entries, through: scrubMap.through)),
                to: scrubMap.requester)
        }
    }

    /// Abandons all scrub maps.
    func cancel() { scrubMaps = ScrubMapBuilder() }
}
