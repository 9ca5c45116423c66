import Wire

/// The features of an image beyond reading and writing, with RBD's bits and names.
public enum ImageFeature: UInt64, CaseIterable, Sendable {
    case layering = 1
    case striping = 2
    case exclusiveLock = 4
    case objectMap = 8
    case fastDiff = 16
    case deepFlatten = 32
    case journaling = 64
    case dataPool = 128
    case operations = 256
    case migrating = 512
    case nonPrimary = 1024

    /// The feature's name in `rbd`.
    public var name: String {
        switch self {
        case .layering: "layering"
        case .striping: "striping"
        case .exclusiveLock: "exclusive-lock"
        case .objectMap: "object-map"
        case .fastDiff: "fast-diff"
        case .deepFlatten: "deep-flatten"
        case .journaling: "journaling"
        case .dataPool: "data-pool"
        case .operations: "operations"
        case .migrating: "migrating"
        case .nonPrimary: "non-primary"
        }
    }

    /// A bit that RBD does not have: the clone owns individual blocks of its objects, see `OwnBlocks`.
    package static let ownBlocks: UInt64 = 1 << 62
    /// The bits in the header of a clone.
    package static let cloneBits = layering.rawValue | ownBlocks
    /// The bits of a clone that copies up whole objects, as Ceph clients do. The `operations` bit keeps out earlier
    /// releases, which do not know it and would write single blocks.
    package static let wholeObjectCloneBits = layering.rawValue | operations.rawValue

    /// A bit that RBD does not have: the image has no `exclusive-lock`. Headers without it have the lock.
    package static let withoutLock: UInt64 = 1 << 61
    /// A bit that RBD does not have: librbd is importing the image from outside the cluster, and only librbd can locate
    /// the data.
    package static let importing: UInt64 = 1 << 60
    /// A bit that RBD does not have: the header has an `ImageMirror`, which earlier releases would ignore.
    package static let mirrored: UInt64 = 1 << 59
    /// A bit that RBD does not have: every writer must ask a witness.
    package static let witnessed: UInt64 = 1 << 58
    /// A bit that RBD does not have: only clients with an attachment may write.
    package static let attached: UInt64 = 1 << 57

    /// All bits that this release knows. Any other bit means that a later release wrote the header.
    package static let known =
        cloneBits | withoutLock | importing | mirrored | witnessed | attached
        | bits(of: [.striping, .deepFlatten, .dataPool, .migrating, .operations])

    /// Features that a new image accepts but does not get. They are only optimisations.
    package static let acceptedButIgnored = bits(of: [.objectMap, .fastDiff])

    package static func bits(of features: some Sequence<ImageFeature>) -> UInt64 {
        features.reduce(0) { $0 | $1.rawValue }
    }

    /// The header bits for the `exclusive-lock` and `deep-flatten` features in `wanted`. Below their format level, an
    /// image always has `exclusive-lock` and never has `deep-flatten`.
    package static func stored(for wanted: UInt64, at level: FormatLevel) -> UInt64 {
        guard level.supports(.optionalImageFeatures) else { return 0 }
        return wanted & deepFlatten.rawValue | (wanted & exclusiveLock.rawValue == 0 ? withoutLock : 0)
    }

    /// The features that users see for the bits of a header. Every image can be cloned.
    package static func reported(for stored: UInt64) -> UInt64 {
        let implied = layering.rawValue | (stored & withoutLock == 0 ? exclusiveLock.rawValue : 0)
        return stored & ~(withoutLock | importing | mirrored) | implied
            | (stored & importing == 0 ? 0 : migrating.rawValue)
    }

    /// The features whose bits are set.
    public static func all(in bits: UInt64) -> [ImageFeature] { allCases.filter { bits & $0.rawValue != 0 } }
}
