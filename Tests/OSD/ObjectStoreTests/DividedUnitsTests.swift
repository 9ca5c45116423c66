import Conditions
import ObjectStore
import Simulation
import Testing

@Suite struct DividedUnitsTests {
    /// Compared with an array of owners, block by block.
    @Test(.whenOptimised) func partsNeverOverlap() {
        var random = SeededGenerator(seed: baseSeed)
        var divided = DividedUnits()
        var owners: [UInt32: [Int]] = [:]
        var parts: [Int: UnitExtent] = [:]
        var next: UInt32 = 7
        for number in 1...6000 {
            if random.number(0..<5) < (number < 3000 ? 3 : 2) {
                let count = random.number(1..<16)
                let isThereRoom = owners.values.contains { blocks in
                    (0...16 - count).contains { start in blocks[start..<start + count].allSatisfy { $0 == 0 } }
                }
                var place = divided.allocate(count)
                #expect((place != nil) == isThereRoom)
                if place == nil {
                    divided.divide(next)
                    owners[next] = Array(repeating: 0, count: 16)
                    next += 3
                    place = divided.allocate(count)
                }
                guard let place else { return #expect(Bool(false), "a fresh unit has no room for \(count)") }
                for block in Int(place.first)..<Int(place.first + place.count) {
                    #expect(owners[place.unit]?[block] == 0)
                    owners[place.unit]?[block] = number
                }
                parts[number] = place
            } else if let owner = parts.keys.sorted().randomElement(using: &random), let place = parts[owner] {
                #expect(divided.isUsed(place))
                let isLast = divided.release(place)
                parts[owner] = nil
                let left = owners[place.unit]?.map { $0 == owner ? 0 : $0 } ?? []
                #expect(isLast == left.allSatisfy { $0 == 0 })
                owners[place.unit] = isLast ? nil : left
                #expect(!divided.isUsed(place) && divided.isDivided(place.unit) == !isLast)
            }
        }
        #expect(divided.count == owners.count)
        for (unit, blocks) in owners {
            for block in 0..<16 { #expect(divided.isUsed(block, of: unit) == (blocks[block] != 0)) }
        }
    }

    @Test func knowsExactlyWhatIsAPart() throws {
        var divided = DividedUnits()
        divided.divide(1)
        let parts = [(0, 2), (2, 1), (3, 4)].map { UnitExtent(unit: 1, first: $0.0, count: $0.1) }
        for part in parts {
            let isTaken = divided.claim(part)
            #expect(isTaken)
        }
        for first in 0..<16 {
            for count in 1...min(15, 16 - first) {
                let place = UnitExtent(unit: 1, first: first, count: count)
                #expect(divided.isUsed(place) == parts.contains(place), "\(first)+\(count)")
                #expect(try UnitExtent(unit: 1, part: place.part) == place)
            }
        }
        #expect(divided.references(parts[0]) == 1)
        divided.share(parts[0])
        #expect(divided.references(parts[0]) == 2 && divided.references(parts[1]) == 1 && divided.shared == 1)
        divided.dropReference(to: parts[0])
        #expect(divided.references(parts[0]) == 1 && divided.shared == 0)
    }
}
