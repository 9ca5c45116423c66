import ObjectStore
import Simulation
import Testing

@Suite struct BlockTableTests {
    /// Compares the table with a dictionary. `mayHave` must never miss a block of a range.
    @Test func tableMatchesDictionaryAndDetectsEmptyRanges() {
        var generator = SeededGenerator(seed: baseSeed)
        var (table, model) = (BlockTable<UInt64>(), [UInt64: UInt64]())
        var misses = 0
        for step in 0..<20_000 {
            // Uses two of every sixteen blocks, so that many rows are empty at any time.
            let block = UInt64.random(in: 0..<500, using: &generator) * 16 + UInt64.random(in: 0..<2, using: &generator)
            switch UInt8.random(in: 0..<4, using: &generator) {
            case 0: (table[block], model[block]) = (UInt64(step), UInt64(step))
            case 1: #expect(table.removeValue(for: block) == model.removeValue(forKey: block))
            case 2: (table[block], model[block]) = (nil, nil)
            default:
                let range = block..<block + UInt64.random(in: 0..<40, using: &generator)
                let has = range.contains { model[$0] != nil }
                if has { #expect(table.mayHave(anyOf: range), "seed \(baseSeed), step \(step)") }
                if !table.mayHave(anyOf: range) { misses += 1 }
            }
            #expect(table.count == model.count && table[block] == model[block], "seed \(baseSeed), step \(step)")
        }
        #expect(misses > 100)
        for block in model.keys { table[block] = nil }
        #expect(table.isEmpty && !table.mayHave(anyOf: 0..<8000))
    }
}
