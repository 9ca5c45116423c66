import Protocol
import Storage
import Wire

/// The scrub maps that this member is building for primaries, including itself.
///
/// Only this type changes them. It has no side effects: the PG asks for the next step, and reports what it read.
struct ScrubMapBuilder {
    private var all: [ScrubMap] = []
    /// The `verified` of the last scrub map, for one that continues it.
    private var lastVerified: ObjectID?

    /// A scrub map: the state of some objects on this member.
    struct ScrubMap {
        let requester: OSDID
        let serial: UInt32
        let isDeep: Bool
        /// Distinguishes this scrub map's reads from those of an abandoned one.
        let number: UInt32
        let objects: [ObjectID]
        /// The inclusive upper bound of this scrub map; nil if it extends to the end of the window.
        let through: ObjectID?
        fileprivate(set) var entries: [ScrubEntry] = []
        // The progress in the current object, which is the one after the last entry.
        fileprivate var omapAfter = Bytes.empty
        fileprivate var omapDigest: UInt32 = 0
        fileprivate var isOmapDone = false
        fileprivate var offset: UInt64 = 0
        fileprivate var checksum: UInt32 = 0
        fileprivate var isUnreadable = false
        /// The previous object, if all its data was readable.
        fileprivate var verified: ObjectID?
        /// The read that is under way.
        fileprivate var reading: Read?

        init(
            to requester: OSDID, serial: UInt32, isDeep: Bool, number: UInt32, objects: [ObjectID], through: ObjectID?
        ) {
            (self.requester, self.serial, self.isDeep, self.number) = (requester, serial, isDeep, number)
            (self.objects, self.through) = (objects, through)
        }

        fileprivate var step: Step {
            guard entries.count < objects.count else { return .finish }
            let object = objects[entries.count]
            guard isOmapDone else { return .omap(object, after: omapAfter) }
            guard isDeep, !isUnreadable else { return .attributes(object) }
            return .data(object, offset: offset, after: verified?.isSameObject(as: object) == true ? verified : nil)
        }
    }

    /// What to read next for a scrub map.
    enum Step {
        /// Omap entries after a key.
        case omap(ObjectID, after: Bytes)
        /// Data from an offset on. If the object ends before that offset, its attributes are next. The blocks that
        /// it shares with the version `after` have just been read.
        case data(ObjectID, offset: UInt64, after: ObjectID?)
        /// The attributes and the size.
        case attributes(ObjectID)
        /// The scrub map is complete.
        case finish
    }

    /// What a read returns.
    enum Read { case data, checksums }

    /// Starts building a scrub map of the objects after `previous`. A repeated request restarts it, because the reply may have
    /// been lost.
    mutating func begin(_ scrubMap: ScrubMap, after previous: ObjectID?) {
        var scrubMap = scrubMap
        if previous == lastVerified { scrubMap.verified = previous }
        all.removeAll { $0.requester == scrubMap.requester && $0.serial == scrubMap.serial }
        if all.count >= 2 * ScrubLimits.windows { all.removeFirst() }
        all.append(scrubMap)
    }

    /// The next step in building a scrub map; nil if it was abandoned.
    func nextStep(of number: UInt32) -> Step? { index(of: number).map { all[$0].step } }

    /// The scrub maps that wait for another turn of the OSD's event loop.
    var waiting: [UInt32] { all.filter { $0.reading == nil }.map(\.number) }

    /// Removes and returns a complete scrub map.
    mutating func finish(_ number: UInt32) -> ScrubMap? {
        guard let index = index(of: number) else { return nil }
        lastVerified = all[index].verified
        return all.remove(at: index)
    }

    private func index(of number: UInt32) -> Int? { all.firstIndex { $0.number == number } }

    // MARK: What was read

    mutating func add(_ page: OmapPage, to number: UInt32) {
        guard let index = index(of: number) else { return }
        for entry in page.entries { all[index].omapDigest &+= MetadataDigest.of(entry.key, entry.value) }
        if let last = page.entries.last { all[index].omapAfter = last.key }
        all[index].isOmapDone = !page.isCut
    }

    mutating func beginReading(_ read: Read, for number: UInt32) {
        if let index = index(of: number) { all[index].reading = read }
    }

    /// Adds the result of a data read. False if the scrub map was abandoned.
    mutating func add(_ outcome: ReadOutcome, to number: UInt32) -> Bool {
        guard let index = index(of: number) else { return false }
        let read = all[index].reading.take()
        switch outcome {
        case .data(let result) where read == .checksums && !result.isEmpty:
            let blocks = VerifiedBlocks(result)
            all[index].checksum = blocks.checksum(after: all[index].checksum)
            all[index].offset += UInt64(blocks.count * VerifiedBlocks.blockSize)
        case .data(let data):
            all[index].checksum = Checksum.crc32c(data, after: all[index].checksum)
            // If the object has become shorter, there is nothing more to read.
            all[index].offset += UInt64(data.isEmpty ? ScrubLimits.readSize : data.count)
        case .failed: all[index].isUnreadable = true
        }
        return true
    }

    /// Completes the current object's entry with its attributes and size.
    mutating func add(_ attributes: [Attribute], size: UInt64, to number: UInt32) {
        guard let index = index(of: number) else { return }
        var info = ScrubEntry.Info.none
        if let attribute = attributes.first(where: { $0.name == ObjectInfo.attribute }) {
            let known = try? ObjectInfo(decoding: attribute.value)
            info = known.map { .known($0.version, $0.digests(having: attributes)) } ?? .corrupt
        }
        let hasData = all[index].isDeep && !all[index].isUnreadable
        all[index].entries.append(
            ScrubEntry(
                object: all[index].objects[all[index].entries.count], size: size, info: info,
                found: MetadataDigests(attributes: MetadataDigest.of(attributes), omap: all[index].omapDigest),
                data: hasData ? all[index].checksum : nil, isUnreadable: all[index].isUnreadable))
        all[index].verified = hasData ? all[index].entries.last?.object : nil
        (all[index].omapAfter, all[index].omapDigest) = (.empty, 0)
        (all[index].isOmapDone, all[index].isUnreadable) = (false, false)
        (all[index].offset, all[index].checksum) = (0, 0)
    }
}
