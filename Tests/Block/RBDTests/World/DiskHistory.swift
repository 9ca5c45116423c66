import Glibc

/// The allowed content of an image, sector by sector. Each sector lists its changes in order, with at most one in
/// flight. A change that was never answered may or may not have been applied.
///
/// Times are numbers that increase with every event of the test.
struct DiskHistory {
    static let sector = 512
    /// The stamp of a change that was never applied.
    private static let refused = UInt32.max

    struct Change {
        /// The sector's content after the change: 0 for zeros, otherwise a unique value.
        var stamp: UInt32
        var began: Int
        /// When it was answered.
        var ended: Int?
        /// Its answer will never come.
        var isLost = false
    }

    private(set) var sectors: [[Change]]
    /// The newest change of each sector that has certainly been done.
    private(set) var floors: [Int]

    /// An image that holds these stamps.
    init(_ stamps: [UInt32], count: Int) {
        sectors = (0..<count).map { [Change(stamp: $0 < stamps.count ? stamps[$0] : 0, began: 0, ended: 0)] }
        floors = Array(repeating: 0, count: count)
    }

    /// The bytes of `sectors` sectors with this stamp.
    static func bytes(_ stamp: UInt32, _ sectors: Int) -> [UInt8] {
        [UInt32](repeating: stamp, count: sectors * sector / 4).withUnsafeBytes { Array($0) }
    }

    /// The stamp of each sector; nil if a sector is torn.
    static func stamps(_ bytes: [UInt8]) -> [UInt32]? {
        bytes.withUnsafeBytes { bytes in
            var stamps: [UInt32] = []
            for start in stride(from: 0, to: bytes.count, by: sector) {
                let first = bytes.baseAddress! + start
                guard memcmp(first, first + 4, sector - 4) == 0 else { return nil }
                stamps.append(first.loadUnaligned(as: UInt32.self))
            }
            return stamps
        }
    }

    // MARK: Changes

    /// Whether a change to these sectors may be sent now. With `afterLoss`, a lost change is no obstacle, because an
    /// exclusive writer fences it first.
    func isQuiet(_ range: Range<Int>, afterLoss: Bool) -> Bool {
        range.allSatisfy { index in
            let last = sectors[index][sectors[index].count - 1]
            return last.ended != nil || last.isLost && (afterLoss || last.stamp == Self.refused)
        }
    }

    mutating func begin(_ range: Range<Int>, _ stamp: UInt32, at moment: Int) {
        for index in range { sectors[index].append(Change(stamp: stamp, began: moment)) }
    }

    /// Marks the change that started at `began` as done.
    mutating func end(_ range: Range<Int>, began: Int, at moment: Int) {
        for index in range {
            guard let changeIndex = sectors[index].lastIndex(where: { $0.began == began }) else { continue }
            sectors[index][changeIndex].ended = moment
            floors[index] = max(floors[index], changeIndex)
        }
    }

    /// Marks the outcome of the change that started at `began` as unknown.
    mutating func lose(_ range: Range<Int>, began: Int) {
        for index in range {
            guard let changeIndex = sectors[index].lastIndex(where: { $0.began == began }) else { continue }
            sectors[index][changeIndex].isLost = true
        }
    }

    /// Marks the change that started at `began` as rejected. It must never be visible.
    mutating func refuse(_ range: Range<Int>, began: Int) {
        for index in range {
            guard let changeIndex = sectors[index].lastIndex(where: { $0.began == began }) else { continue }
            (sectors[index][changeIndex].stamp, sectors[index][changeIndex].isLost) = (Self.refused, true)
        }
    }

    /// Replaces the content of all sectors from `first` on, regardless of earlier changes.
    mutating func become(_ stamps: [UInt32], from first: Int = 0, at moment: Int) {
        for index in first..<sectors.count {
            let stamp = index - first < stamps.count ? stamps[index - first] : 0
            sectors[index].append(Change(stamp: stamp, began: moment, ended: moment))
            floors[index] = sectors[index].count - 1
        }
    }

    // MARK: Checking

    /// Checks a read that started when `floors` were certain. Returns the violation, or nil.
    mutating func violation(_ stamps: [UInt32], at first: Int, _ floors: [Int]) -> String? {
        for (offset, stamp) in stamps.enumerated() {
            let index = first + offset
            let changes = sectors[index]
            let least = floors[offset]
            guard let found = changes.indices.dropFirst(least).first(where: { changes[$0].stamp == stamp }) else {
                return "sector \(index) reads as \(stamp): \(Self.displayName(changes, least))"
            }
            // A change that was seen must stay visible. Zeros may come from an earlier change.
            self.floors[index] = max(self.floors[index], found)
        }
        return nil
    }

    /// Checks a snapshot whose creation started when `floors` were certain, and finished at `end`. If it contains a
    /// change, it must contain all changes that were acknowledged before that one started.
    func violation(snapshot stamps: [UInt32], _ floors: [Int], until end: Int, isShared: Bool) -> String? {
        var newest = 0
        for (index, stamp) in stamps.enumerated() {
            let changes = sectors[index]
            guard let found = changeIndex(of: stamp, changes, floors[index], until: end) else {
                return
                    "sector \(index) of a snapshot is \(stamp): \(Self.displayName(changes, floors[index])), made until \(end)"
            }
            if stamp != 0, !changes[found].isLost { newest = max(newest, changes[found].began) }
        }
        guard !isShared else { return nil }
        for (index, stamp) in stamps.enumerated() {
            let changes = sectors[index]
            let found = changeIndex(of: stamp, changes, floors[index], until: end)!
            if let missing = changes[(found + 1)...].first(where: { $0.ended ?? .max < newest }) {
                return "a snapshot has what began at \(newest), and not \(missing) of sector \(index)"
            }
        }
        return nil
    }

    private func changeIndex(of stamp: UInt32, _ changes: [Change], _ least: Int, until end: Int) -> Int? {
        changes.indices.dropFirst(least).last { changes[$0].stamp == stamp && changes[$0].began <= end }
    }

    private static func displayName(_ changes: [Change], _ least: Int) -> String {
        let all = changes.dropFirst(least).prefix(6).map { change in
            "\(change.stamp) (\(change.began) to \(change.ended.map(String.init) ?? (change.isLost ? "never" : "now")))"
        }
        return "expected " + all.joined(separator: ", ")
    }
}
