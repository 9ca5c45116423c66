import Conditions
import ObjectStore
import Simulation
import Testing

@Suite struct SubdividedUnitsTests {
    /// Compared with an array of owners, block by block.
    @Test(.whenOptimised) func partsNeverOverlap() {
        var random = SeededGenerator(seed: baseSeed)
        var divided = SubdividedUnits()
        var owners: [UInt32: [Int]] = [:]
        var parts: [Int: UnitExtent] = [:]
        var next: UInt32 = 7
        for number in 1...6000 {
            if random.number(0..<5) < (number < 3000 ? 3 : 2) {
                let count = random.number(1..<16)
                let hasSpace = owners.values.contains { blocks in
                    (0...16 - count).contains { start in blocks[start..<start + count].allSatisfy { $0 == 0 } }
                }
                var extent = divided.allocate(count)
                #expect((extent != nil) == hasSpace)
                if extent == nil {
                    divided.subdivide(next)
                    owners[next] = Array(repeating: 0, count: 16)
                    next += 3
                    extent = divided.allocate(count)
                }
                guard let extent else { return #expect(Bool(false), "a fresh unit has no room for \(count)") }
                for block in Int(extent.first)..<Int(extent.first + extent.count) {
                    #expect(owners[extent.unit]?[block] == 0)
                    owners[extent.unit]?[block] = number
                }
                parts[number] = extent
            } else if let owner = parts.keys.sorted().randomElement(using: &random), let extent = parts[owner] {
                #expect(divided.isUsed(extent))
                let isLast = divided.release(extent)
                parts[owner] = nil
                let left = owners[extent.unit]?.map { $0 == owner ? 0 : $0 } ?? []
                #expect(isLast == left.allSatisfy { $0 == 0 })
                owners[extent.unit] = isLast ? nil : left
                #expect(!divided.isUsed(extent) && divided.isSubdivided(extent.unit) == !isLast)
            }
        }
        #expect(divided.count == owners.count)
        for (unit, blocks) in owners {
            for block in 0..<16 { #expect(divided.isUsed(block, of: unit) == (blocks[block] != 0)) }
        }
    }

    @Test func memoryIsBoundedAndReturns() {
        var divided = SubdividedUnits()
        let units: Range<UInt32> = 0..<1024
        for unit in units { divided.subdivide(unit) }
        let parts = (0..<15).flatMap { first in units.map { UnitExtent(unit: $0, first: first, count: 1) } }
        for part in parts where divided.claim(part) { divided.share(part) }
        #expect((32..<56).contains(divided.memoryBytes / units.count))
        for part in parts {
            divided.dropReference(to: part)
            _ = divided.release(part)
        }
        #expect(divided.memoryBytes < 8 * units.count)
    }

    @Test func referencesAreCountedBeyondOneByte() {
        var divided = SubdividedUnits()
        divided.subdivide(70)
        let parts = [0, 15].map { UnitExtent(unit: 70, first: $0, count: 1) }
        for part in parts where divided.claim(part) { divided.share(part, times: 250) }
        for _ in 0..<10 { for part in parts { divided.share(part) } }
        for count in (0...260 as ClosedRange<UInt32>).reversed() {
            divided.dropReference(to: parts[0])
            #expect(parts.map(divided.references) == [count, 261])
        }
        #expect(divided.shared == 1)
    }

    @Test func onlyExactPartsCountAsUsed() throws {
        var divided = SubdividedUnits()
        divided.subdivide(1)
        let parts = [(0, 2), (2, 1), (3, 4)].map { UnitExtent(unit: 1, first: $0.0, count: $0.1) }
        for part in parts {
            let isTaken = divided.claim(part)
            #expect(isTaken)
        }
        for first in 0..<16 {
            for count in 1...min(15, 16 - first) {
                let extent = UnitExtent(unit: 1, first: first, count: count)
                #expect(divided.isUsed(extent) == parts.contains(extent), "\(first)+\(count)")
                #expect(try UnitExtent(unit: 1, part: extent.part) == extent)
            }
        }
        #expect(divided.references(parts[0]) == 1)
        divided.share(parts[0])
        #expect(divided.references(parts[0]) == 2 && divided.references(parts[1]) == 1 && divided.shared == 1)
        divided.dropReference(to: parts[0])
        #expect(divided.references(parts[0]) == 1 && divided.shared == 0)
    }
}
