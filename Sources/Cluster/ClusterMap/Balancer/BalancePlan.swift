import Wire

/// Why a pool cannot be balanced, in one line that includes the pool's name.
public struct BalanceError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The message.
    public let description: String

    public init(_ description: String) { self.description = description }
}

/// The changes that give every OSD its share of PGs, and their results.
public struct BalancePlan: Hashable, Sendable {
    /// The move of one copy of a PG.
    public struct Move: Hashable, Sendable, CustomStringConvertible {
        public var pg: PGID
        /// The OSD that has the copy.
        public var from: OSDID
        /// The OSD that gets the copy.
        public var to: OSDID

        /// The PG, and both OSDs with an arrow between them.
        public var description: String { "\(pg) \(from)->\(to)" }
    }

    /// How far the OSDs are from their ideal numbers of copies.
    public struct Spread: Hashable, Sendable {
        /// The largest deviation below an OSD's ideal, in copies; 0 or less.
        public var lowest: Double
        /// The largest deviation above an OSD's ideal, in copies; 0 or more.
        public var highest: Double

        /// True when every OSD is within one copy of its ideal.
        public var isWithinOne: Bool { lowest >= -1 - Self.slack && highest <= 1 + Self.slack }

        /// The rounding error that sums of fractions may have.
        static let slack = 1e-6

        init(_ surplus: some Sequence<Double>) {
            lowest = 0
            highest = 0
            for value in surplus {
                lowest = min(lowest, value)
                highest = max(highest, value)
            }
        }
    }

    /// A constraint that keeps the spread larger than the weights alone would allow.
    public struct LimitingConstraint: Hashable, Sendable {
        public var pool: PoolID
        /// The bucket or OSD that causes the constraint.
        public var domain: String
        /// The reason, in one line.
        public var reason: String
    }

    /// The exceptions to set: only `upmapItems`. An empty list removes a PG's entry.
    public var changes = PGExceptions()
    /// The resulting moves, by PG.
    public var moves: [Move] = []
    /// The fewest moves that could bring every OSD within one copy of its ideal in every pool, ignoring CRUSH rules.
    public var leastMoves = 0
    /// The spread of each pool before the moves.
    public var before: [PoolID: Spread] = [:]
    /// The spread of each pool after the moves.
    public var after: [PoolID: Spread] = [:]
    /// The spread over all pools together before the moves.
    public var totalBefore = Spread([])
    /// The spread over all pools together after the moves.
    public var totalAfter = Spread([])
    /// The constraints that limit the result.
    public var bindings: [LimitingConstraint] = []
    /// Pools that were not changed, with the reason.
    public var skipped: [PoolID: BalanceError] = [:]
    /// True when planning stopped at the limit on moves.
    public var isCut = false

    init() {}
}
