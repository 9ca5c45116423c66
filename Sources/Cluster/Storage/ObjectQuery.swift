import Wire

/// Asks a store for the next objects of a range whose names begin with a prefix. The answer has the heads of all such
/// objects, and may have their clones.
public struct ObjectQuery: Sendable {
    public var range: ObjectRange
    public var prefix: Bytes
    public var after: ObjectID?
    /// The most objects that the store examines.
    public var limit: Int
    /// The store may leave out objects that have not changed since this snapshot was taken.
    public var changedSince: SnapID

    public init(
        _ range: ObjectRange, prefix: Bytes, after: ObjectID? = nil, limit: Int, changedSince: SnapID = .none
    ) {
        (self.range, self.prefix, self.after, self.limit, self.changedSince) = (
            range, prefix, after, limit, changedSince
        )
    }

    /// True if the object has the prefix, and comes after `after`.
    public func admits(_ object: ObjectID) -> Bool {
        after.map { object > $0 } != false && object.name.bytes.starts(with: prefix.array)
    }
}

/// One page of a listing of a store.
public struct ObjectPage: Sendable {
    /// The objects found, in the order of the range.
    public var objects: [ObjectID]
    /// The last object examined, to continue after it; nil when the range is done.
    public var last: ObjectID?

    public init(objects: [ObjectID] = [], last: ObjectID? = nil) { (self.objects, self.last) = (objects, last) }

    /// Adds those of `others` that belong on this page of a query. The page may then end earlier.
    public mutating func include(_ others: some Sequence<ObjectID>, for query: ObjectQuery) {
        let end = last
        objects = Set(objects).union(others.filter { other in query.admits(other) && end.map { other <= $0 } != false })
            .sorted()
        guard objects.count > query.limit else { return }
        objects.removeLast(objects.count - query.limit)
        last = objects.last
    }
}
