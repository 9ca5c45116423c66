/// The limits of a CRUSH map. `crushtool` of Ceph 16 can compile every map within them, except that it
/// accepts devices heavier than 100 only in the compiled form.
public enum CRUSHLimits {
    /// Device numbers are below this.
    public static let devices = 1 << 16
    /// Bucket IDs, including those of shadows, range from -1 down to the negative of this value.
    public static let buckets = 1 << 16
    /// The maximum number of items of all buckets together, shadows included.
    public static let items = 1 << 18
    /// The maximum number of items of one bucket. The mapping stores the index of an item in 15 bits.
    public static let bucketItems = 1 << 15
    /// The maximum number of items of one bucket of the kind tree: the format counts its nodes in a byte.
    public static let treeItems = 64
    /// The maximum number of buckets on the path from a root to a device.
    public static let depth = 64
    /// Type numbers are below this.
    public static let types = 1 << 12
    /// The maximum number of classes of devices.
    public static let classes = 256
    /// Rule numbers are below this.
    public static let rules = 256
    /// The maximum number of steps of one rule.
    public static let steps = 256
    /// The maximum size in bytes of a name.
    public static let name = 255
    /// The maximum number of OSDs that one mapping can request, and the largest count of a choose step.
    public static let replicas = 64
    /// The maximum number of tries that a tunable or a step can ask for.
    public static let tries: UInt32 = 1000
    /// The limit on a choose step's tries times its leaf tries. This bounds the work of one mapping; a rule that cannot
    /// be satisfied does all of that work.
    public static let combinedTries = 1 << 16
    /// The maximum number of sets of choose arguments: one for each pool that has its own, and the default one.
    public static let argumentSets = 1 << 10
    /// The limit on the sets of choose arguments times the highest bucket number: in memory, each set has an entry for
    /// every bucket.
    public static let argumentEntries = 1 << 22
    /// The maximum number of weights and IDs in all choose arguments together.
    public static let argumentValues = 1 << 20
    /// The maximum weight of one item, and of a bucket with all of its items.
    public static let weight = CRUSHWeight(65535 << 16)
    /// The maximum size in bytes of a file with a map, text or compiled.
    public static let fileBytes = 64 << 20
}
