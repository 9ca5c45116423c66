import Conditions
import KeyValueStore
import ObjectStore
import Simulation
import Testing
import Wire

@Suite struct KeyTableTests {
    /// Keys of every kind, few enough to repeat. They form sequences of one entry, of hundreds, and of many pieces.
    private func key(_ random: inout SeededGenerator) -> Bytes {
        let kind = Int.random(in: 0..<10, using: &random)
        let number = UInt64.random(in: 0..<3, using: &random)
        return Bytes.encoding(capacity: 32) { writer in
            switch kind {
            case 0, 1:
                writer.writeU8(UInt8(ascii: "U"))
                writer.writeU64(number.byteSwapped)
                writer.writeU32(UInt32.random(in: 0..<64, using: &random).byteSwapped)
            case 2...6:
                writer.writeU8(UInt8(ascii: "M"))
                writer.writeU64(number.byteSwapped)
                for _ in 0..<Int.random(in: 0...11, using: &random) {
                    writer.writeU8(UInt8.random(in: 0..<4, using: &random) * 85)
                }
            case 7, 8:
                writer.writeU8(UInt8(ascii: "G"))
                writer.writeU64(number.byteSwapped)
                writer.writeU32(UInt32.random(in: 0..<2, using: &random).byteSwapped)
                writer.writeU64(UInt64.random(in: 0..<4000, using: &random).byteSwapped)
            default:
                writer.writeU8(UInt8(ascii: "O"))
                writer.writeU32(UInt32.random(in: 0..<200, using: &random))
            }
        }
    }

    /// The expected content of a table: the change of each key, and for other keys whether a range removal covers them.
    private struct Model {
        var changes: [Bytes: Bytes?] = [:]
        var removed: [KeyRange] = []

        mutating func removeRange(_ range: KeyRange) {
            for key in changes.keys where range.has(key) { changes[key] = nil }
            removed.append(range)
        }

        func change(of key: Bytes) -> KeyChange? {
            if let value = changes[key] { return KeyChange(key: key, value: value) }
            return removed.contains { $0.has(key) } ? KeyChange(key: key, value: nil) : nil
        }
    }

    /// Tables like those of key generations, the newest last, and the model of each.
    private func tables(_ random: inout SeededGenerator, count: Int, changes: Int) -> ([KeyTable], [Model]) {
        var tables: [KeyTable] = [], models: [Model] = []
        for _ in 0..<count {
            var table = KeyTable(), model = Model()
            for step in 0..<changes {
                let key = key(&random)
                if random.number(0..<100) == 0 {
                    let ends = [key, self.key(&random)].sorted()
                    // Most ranges are small.
                    let upper = random.number(0..<10) == 0 ? ends[1] : Bytes(key.array + [200])
                    let range = KeyRange(random.number(0..<10) == 0 ? ends[0] : key, upper)
                    table.removeRange(range)
                    model.removeRange(range)
                } else {
                    let value = Bool.random(using: &random) ? Bytes("\(step)") : nil
                    table.set(key, value)
                    model.changes.updateValue(value, forKey: key)
                }
            }
            tables.append(table)
            models.append(model)
        }
        return (tables, models)
    }

    @Test func tableMatchesDictionary() {
        print("seed \(baseSeed)")
        var random = SeededGenerator(seed: baseSeed)
        for changes in [10, 300, 20_000] {
            let (tables, models) = tables(&random, count: 1, changes: changes)
            for _ in 0..<1000 {
                let key = key(&random)
                #expect(tables[0].change(of: key) == models[0].change(of: key))
            }
            for key in models[0].changes.keys { #expect(tables[0].change(of: key) == models[0].change(of: key)) }
        }
    }

    /// Merged tables yield the newest change of each key, in order, except changes that a later range removal covers.
    @Test(.whenOptimised) func mergedTablesYieldNewestChangesInRange() {
        print("seed \(baseSeed)")
        var random = SeededGenerator(seed: baseSeed)
        for round in 0..<300 {
            let (tables, models) = tables(&random, count: random.number(0..<4), changes: [5, 50, 1000][round % 3])
            let keys = Set(models.flatMap(\.changes.keys)).sorted()
            let lower = key(&random), upper = key(&random)
            var newer = MergedChangeCursor(tables, from: lower, to: upper)
            var found: [KeyChange] = []
            while let next = newer.first {
                found.append(next)
                newer.removeFirst()
            }
            var expected: [KeyChange] = []
            for key in keys where !(key < lower) && key < upper {
                // A range removal is not reported as a change, but by `removal`.
                guard let newest = models.last(where: { $0.change(of: key) != nil }),
                    let value = newest.changes[key]
                else { continue }
                expected.append(KeyChange(key: key, value: value))
            }
            #expect(found == expected, "round \(round)")
            for _ in 0..<20 {
                let key = key(&random)
                let isRemoved = models.contains { $0.removed.contains { $0.has(key) } }
                #expect((newer.removal(of: key) != nil) == isRemoved)
                if let range = newer.removal(of: key) { #expect(range.has(key)) }
            }
        }
    }

    /// A client's request may set thousands of keys in any order. An insertion must not move all other keys.
    @Test(.whenOptimised) func tableHandlesManyKeysOfOneObject() {
        var table = KeyTable()
        for step in 0..<300_000 {
            let key = Bytes.encoding(capacity: 24) { writer in
                writer.writeU8(UInt8(ascii: "M"))
                writer.writeU64(1)
                writer.writeU64(UInt64(step) &* 0x9e37_79b9_7f4a_7c15)
            }
            table.set(key, .empty)
        }
        var newer = MergedChangeCursor([table], from: Bytes("M"), to: Bytes("N"))
        var count = 0
        while newer.first != nil {
            count += 1
            newer.removeFirst()
        }
        #expect(count == 300_000)
    }
}

@Suite struct KeyRangesTests {
    @Test func rangesMatchSetOfNumbers() {
        let seed = baseSeed
        print("seed \(seed)")
        var random = SeededGenerator(seed: seed)
        for _ in 0..<200 {
            var ranges = KeyRanges()
            var model = Set<UInt8>()
            for _ in 0..<random.number(1..<20) {
                let lower = UInt8(random.number(0..<100)), upper = UInt8(random.number(0..<100))
                ranges.insert(KeyRange(Bytes([lower]), Bytes([upper])))
                if lower < upper { model.formUnion(lower..<upper) }
            }
            for number in UInt8(0)..<110 {
                let range = ranges.range(of: Bytes([number]))
                #expect((range != nil) == model.contains(number))
                if let range { #expect(range.has(Bytes([number]))) }
            }
            for (before, after) in zip(ranges.all, ranges.all.dropFirst()) { #expect(before.upper < after.lower) }
        }
    }
}

extension KeyRange {
    fileprivate func has(_ key: Bytes) -> Bool { !(key < lower) && key < upper }
}
