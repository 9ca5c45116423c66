import ObjectStore
import PlacementGroup
import Protocol
import Storage

/// Decides which writes may use the store's remaining space.
extension OSDCore {
    public var isFull: Bool { !environment.store.canAccept(OSDLimits.headroomBytes, as: .client) }

    public var takesOverwrites: Bool { environment.store.canAccept(0, writes: 0) }

    public var acceptsBackfill: Bool { !isFull && environment.store.fullness < .backfillfull }

    public func hasSpace(for transaction: Transaction) -> Bool { environment.store.hasSpace(for: transaction) }

    public func hasSpace(for change: Overwrite) -> Bool { environment.store.hasSpace(for: change) }

    public func admits(_ transaction: Transaction) -> Bool { environment.store.admits(transaction) }

    public func spaceNeeded(toWrite ranges: [Range<UInt64>], of object: ObjectID) -> Int {
        readOrStop { () throws(StoreError) in try environment.store.spaceNeeded(toWrite: ranges, of: object) } ?? 0
    }

    /// Also counts the space that unfinished pushes to this OSD still need.
    public func mayRecover(_ bytes: Int, usingReserve: Bool) -> Bool {
        guard bytes > 0 else { return environment.store.isWithinLimit(0, as: .recovery) }
        let needed = hosted.all.reduce(bytes) { $0 + $1.arrivingBytes }
        guard !usingReserve else { return environment.store.isWithinLimit(needed, as: .recovery) }
        return environment.store.isWithinLimit(needed + OSDLimits.headroomBytes + 2 * StoreLimits.unitSize, as: .client)
    }

    /// A shard counts as one write. Rounding each of its chunks up to whole units would give several times its size.
    public func canStore(_ transaction: Transaction, for purpose: ShardPut.Purpose) -> Bool {
        let bytes = transaction.spaceNeeded.bytes
        guard hasSpace(for: transaction) else { return false }
        return switch purpose {
        case .write: !isFull && environment.store.canAccept(bytes)
        case .reclaim: environment.store.canAccept(bytes, as: .recovery)
        case .overwrite: environment.store.canAccept(bytes + OSDLimits.headroomBytes / 2, as: .recovery)
        case .rebuild: mayRecover(bytes, usingReserve: false)
        case .move: acceptsBackfill && mayRecover(bytes, usingReserve: false)
        }
    }
}
