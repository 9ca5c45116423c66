/// The data objects that certainly do not exist, so that discards need not be sent to them. `mkfs` discards a whole
/// image, and an OSD logs each discard, even that of an absent object.
///
/// After many discards have found nothing, the image's objects are listed. Objects that are written from then on are
/// added. This is valid only while no other client changes the image. No I/O.
package struct AbsentObjects {
    /// How many discards of absent objects lead to a listing.
    package static let missesBeforeListing = 128
    /// After this time without a discard, writes are no longer tracked.
    private static let idleNanoseconds: UInt64 = 60_000_000_000

    /// True from the start of a listing. Every write reads this.
    package private(set) var isTracking = false
    private var isListed = false
    private var present: Set<UInt64> = []
    private var misses = 0
    private var lastDiscard: UInt64 = 0
    /// The number of the latest listing.
    private var listing: UInt64 = 0

    package init() {}

    /// A discard has found no object. Returns the number of the listing to start, if one is due. The caller must then
    /// report the writes in flight.
    package mutating func missed(at now: UInt64) -> UInt64? {
        (misses, lastDiscard) = (misses + 1, now)
        guard misses >= Self.missesBeforeListing, !isTracking else { return nil }
        (isTracking, listing) = (true, listing + 1)
        return listing
    }

    package mutating func written(_ object: UInt64) { present.insert(object) }

    package mutating func listed(_ objects: [UInt64], by number: UInt64) {
        guard isTracking, number == listing else { return }
        present.formUnion(objects)
        isListed = true
    }

    /// True if a discard of the object has nothing to do.
    package mutating func skipsDiscard(of object: UInt64, at now: UInt64) -> Bool {
        lastDiscard = now
        return isListed && !present.contains(object)
    }

    package mutating func forget() { (isTracking, isListed, present, misses) = (false, false, [], 0) }

    package mutating func forgetIfUnused(at now: UInt64) {
        if now &- lastDiscard > Self.idleNanoseconds { forget() }
    }
}

extension Image {
    /// Records a write to the object. True if the request is a discard that can skip it.
    func recordAccessAndCheckSkip(_ object: UInt64, for request: Int) -> Bool {
        switch requests[request].kind {
        case .discard:
            // Only an OSD can tell that a path has not been fenced.
            if tracker.path != nil, requests[request].partsInFlight == 0 { return false }
            return absentObjects.skipsDiscard(of: object, at: requests[request].start)
        case .write, .provision: absentObjects.written(object)
        case .read, .map: break
        }
        return false
    }

    func discardFoundNoObject() {
        guard isOnlyWriter, layering == nil, let listing = absentObjects.missed(at: objects.now) else { return }
        for index in requests.indices where replies[index] != nil {
            for object in requests[index].firstObject..<requests[index].next {
                _ = recordAccessAndCheckSkip(object, for: index)
            }
        }
        objects.listObjects(listing)
    }

    /// Handles the answer to `ImageObjects.listObjects`.
    package func handleObjectListing(_ numbers: [UInt64], by listing: UInt64) {
        absentObjects.listed(numbers, by: listing)
    }
}
