import Glibc

/// A generator whose whole output follows from its seed (splitmix64).
public struct Seeded: RandomNumberGenerator, Sendable {
    public let seed: UInt64
    private var state: UInt64

    public init(seed: UInt64) { (self.seed, state) = (seed, seed) }

    /// Begins with the seed of this run.
    public init(_ test: String) { self.init(seed: Self.ofThisRun(test)) }

    public mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        var z = state
        z = (z ^ (z >> 30)) &* 0xbf58_476d_1ce4_e5b9
        z = (z ^ (z >> 27)) &* 0x94d0_49bb_1331_11eb
        return z ^ (z >> 31)
    }

    /// True once in `count` times.
    public mutating func oneIn(_ count: Int) -> Bool { Int.random(in: 0..<count, using: &self) == 0 }

    /// The seed of this run: `NACRE_SEED` if set, otherwise 1. Printed, so that a failure can be repeated.
    public static func ofThisRun(_ test: String) -> UInt64 {
        let seed = number("NACRE_SEED") ?? 1
        print("\(test): NACRE_SEED=\(seed)")
        return seed
    }

    /// How many rounds a random test runs: `NACRE_SEEDS` if set, for a long run or with a sanitizer, otherwise `usual`.
    public static func rounds(_ usual: Int) -> Int { number("NACRE_SEEDS").map { Int($0) } ?? usual }

    private static func number(_ variable: String) -> UInt64? {
        getenv(variable).flatMap { UInt64(String(cString: $0)) }
    }
}
