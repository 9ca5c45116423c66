import ClientTestSupport
import Testing
import Wire

import RBD

/// A merged diff has the same effect as both of its inputs.
@Suite struct DiffMergerTests {
    /// An image as a plain array.
    private struct Model: Equatable {
        var bytes: [UInt8]

        mutating func apply(_ records: [DiffRecord]) {
            var position = 0
            for record in records {
                switch record {
                case .size(let size):
                    bytes =
                        Array(bytes.prefix(Int(size))) + [UInt8](repeating: 0, count: max(0, Int(size) - bytes.count))
                case .data(let offset, _): position = Int(offset)
                case .bytes(let data):
                    bytes.replaceSubrange(position..<position + data.count, with: data.array)
                    position += data.count
                case .zeros(let offset, let length):
                    for index in Int(offset)..<Int(offset + length) { bytes[index] = 0 }
                case .from, .to, .isProtected, .end: break
                }
            }
        }
    }

    /// Changes in order, with gaps and without.
    private func draw(_ from: Name?, _ to: Name?, _ generator: inout SeededGenerator) -> [DiffRecord] {
        let size = generator.next() % 60 + 1
        var records: [DiffRecord] = []
        if let from { records.append(.from(from)) }
        if let to { records.append(.to(to)) }
        records.append(.size(size))
        var position = generator.next() % 8
        while position < size {
            let length = min(generator.next() % 12, size - position)
            if generator.oneIn(2) {
                records.append(.zeros(offset: position, length: length))
            } else {
                records.append(.data(offset: position, length: length))
                let bytes = (0..<length).map { _ in UInt8(truncatingIfNeeded: generator.next() | 1) }
                if length > 0 { records.append(.bytes(Bytes(bytes))) }
            }
            position += length + (generator.oneIn(2) ? 0 : generator.next() % 9)
        }
        return records + [.end]
    }

    private func merge(
        _ first: [DiffRecord], _ second: [DiffRecord], _ generator: inout SeededGenerator
    ) throws(WireError) -> [DiffRecord] {
        var merger = DiffMerger()
        func bytes(_ records: [DiffRecord]) -> [UInt8] {
            DiffForm.alone.banner.array + records.flatMap { $0.encoded(.alone).array }
        }
        var (one, two, merged) = (bytes(first)[...], bytes(second)[...], [DiffRecord]())
        while true {
            let count = Int(generator.next() % 40) + 1
            switch try merger.next() {
            case .record(let record): merged.append(record)
            case .needsFirst:
                guard !one.isEmpty else { throw WireError("more is wanted of the first than there is") }
                merger.appendFirst(Bytes(Array(one.prefix(count))))
                one = one.dropFirst(count)
            case .needsSecond:
                guard !two.isEmpty else { throw WireError("more is wanted of the second than there is") }
                merger.appendSecond(Bytes(Array(two.prefix(count))))
                two = two.dropFirst(count)
            case .ended: return merged
            }
        }
    }

    @Test func mergedDiffEqualsBothInSequence() throws {
        for seed in testSeeds(500) {
            var generator = SeededGenerator(seed: seed)
            let (first, second) = (draw("a", "b", &generator), draw("b", nil, &generator))
            let merged = try merge(first, second, &generator)
            var whole = Model(
                bytes: (0..<generator.next() % 70).map { _ in UInt8(truncatingIfNeeded: generator.next() | 1) })
            var parts = whole
            parts.apply(first)
            parts.apply(second)
            whole.apply(merged)
            #expect(whole == parts, "seed \(seed)")
            #expect(merged.first == .from("a") && merged.last == .end)
            let offsets = merged.compactMap { record -> UInt64? in
                switch record {
                case .data(let offset, _), .zeros(let offset, _): offset
                default: nil
                }
            }
            #expect(offsets == offsets.sorted(), "seed \(seed)")
        }
    }

    @Test func nonConsecutiveDiffsAreRejected() {
        var generator = SeededGenerator(seed: 1)
        let (first, second) = (draw(nil, "b", &generator), draw("c", nil, &generator))
        let refusal = #expect(throws: WireError.self) { try merge(first, second, &generator) }
        #expect(refusal?.description.contains("leads to snapshot 'b', the second begins at snapshot 'c'") == true)
        let wild: [DiffRecord] = [.size(9), .zeros(offset: 5, length: 1), .zeros(offset: 1, length: 1), .end]
        let disorder = #expect(throws: WireError.self) { try merge(wild, [.size(9), .end], &generator) }
        #expect(disorder?.description.contains("out of order") == true)
    }
}
