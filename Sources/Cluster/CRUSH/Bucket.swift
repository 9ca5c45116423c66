import Wire

/// A device: a leaf of the hierarchy, an OSD.
public struct Device: Hashable, Sendable {
    /// The device's ID, which is that of the OSD.
    public var id: OSDID
    /// The device's name, `osd.N` by convention.
    public var name: String
    /// The device's class, such as "ssd" or "hdd", by which rules can choose; nil for none.
    public var deviceClass: String?

    public init(id: OSDID, name: String, deviceClass: String? = nil) {
        self.id = id
        self.name = name
        self.deviceClass = deviceClass
    }
}

/// A class of devices, with its number in the format.
public struct DeviceClass: Hashable, Sendable {
    /// The class's ID, from 0.
    public var id: Int32
    public var name: String

    public init(id: Int32, name: String) {
        self.id = id
        self.name = name
    }
}

/// An inner node of the hierarchy: a host, a rack, a root.
public struct Bucket: Hashable, Sendable {
    /// How a bucket chooses among its items. The numbers are those of the format.
    public enum Kind: UInt8, Sendable, CaseIterable {
        /// All items have the same weight. The choice follows a permutation that the input shuffles. Cheap, but nearly
        /// everything moves when an item is added.
        case uniform = 1
        /// The items are tried from the last to the first. An item's probability is its weight divided by the total
        /// weight of that item and all earlier items. Good when items are only ever added at the end.
        case list = 2
        /// A binary tree of weights over the positions of the items.
        case tree = 3
        /// Every item draws a straw of a length computed from all weights of the bucket; the longest wins.
        case straw = 4
        /// Every item draws by its weight, and the best draw wins. Changing one weight moves only data that goes to or
        /// comes from that item.
        case straw2 = 5
    }

    /// One child of a bucket, with its share.
    public struct Item: Hashable, Sendable {
        /// A device or another bucket.
        public var id: ItemID
        /// The item's weight in this bucket. For a bucket, this is usually the sum of its own items.
        public var weight: CRUSHWeight

        public init(id: ItemID, weight: CRUSHWeight) {
            self.id = id
            self.weight = weight
        }
    }

    /// The bucket's number, below 0. The number enters the hashes, so a bucket never changes it.
    public var id: ItemID
    /// The bucket's name, unique among buckets and devices.
    public var name: String
    /// The bucket's level in the hierarchy; never 0.
    public var type: TypeID
    /// How the bucket chooses.
    public var kind: Kind
    /// The bucket's children. Their order decides between equal draws, and affects all choices in buckets of the kinds
    /// list, tree and uniform.
    public var items: [Item]
    /// For each class of devices, the number of the bucket's shadow: the bucket that holds only devices of the class.
    /// Rules that take a class refer to this number, so it is kept as long as possible.
    public var shadows: [String: ItemID]
    /// Values that are computed from the weights: the lengths of the straws for straw, the weights of the nodes for
    /// tree, none for other kinds. Nil means that the map must compute the table. A compiled map contains its own
    /// table, which may come from another version of the computation.
    public var table: [UInt32]?

    public init(
        id: ItemID, name: String, type: TypeID, kind: Kind = .straw2, items: [Item] = [],
        shadows: [String: ItemID] = [:], table: [UInt32]? = nil
    ) {
        self.id = id
        self.name = name
        self.type = type
        self.kind = kind
        self.items = items
        self.shadows = shadows
        self.table = table
    }

    /// The sum of the weights of the items. A bucket of a `CRUSHMap` keeps it within `CRUSHLimits.weight`.
    public var weight: CRUSHWeight {
        CRUSHWeight(UInt32(clamping: items.reduce(into: UInt64(0)) { $0 += UInt64($1.weight.rawValue) }))
    }
}
