import ClusterMap
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

/// Layouts, their edits and the plans for new bases, compared with an array of bytes.
@Suite struct LayoutTests {
    private static let object = ObjectID(pool: PoolID(1), hash: 1, name: ObjectName("o"))
    private static let block = 4096

    /// An object whose bases are not split into shards. Like shards, they keep the bytes of blocks that are no longer
    /// coded.
    private struct Model {
        /// A fold that has stored its base.
        struct Fold {
            let base: BaseID
            let plan: EncodingPlan
            let encoded: [Int]
            var rewritten = BitSet()
        }

        let policy: EncodingPolicy
        var expected: [UInt8] = []
        /// The blocks that were written, and not discarded since.
        var written: Set<Int> = []
        var store = MemoryStore.Content()
        var layout = ObjectLayout()
        var bases: [BaseID: Bytes] = [:]
        var fold: Fold?
        var (directWrites, folds, foldsPastWrites) = (0, 0, 0)

        init(k: Int) {
            let scheme = ErasureScheme(dataShards: k, parityShards: 1, profile: "p")
            policy = EncodingPolicy(scheme: scheme, tuning: .small, newestClone: .none)
        }

        /// Reads by the layout, with zeros after the end of the object.
        func read(_ range: Range<Int>) -> Bytes {
            let (k, chunk) = (policy.scheme.dataShards, layout.summary.chunkSize)
            let overlay = Bytes(store.objects[object]?.data ?? [])
            var result = [UInt8](repeating: 0, count: range.count)
            for piece in layout.pieces(of: UInt64(range.lowerBound)..<UInt64(range.upperBound), dataShards: k) {
                let start = piece.position.map {
                    (piece.storedOffset / chunk * k + $0) * chunk + piece.storedOffset % chunk
                }
                let source = start == nil ? overlay : layout.summary.base.flatMap { bases[$0] } ?? .empty
                result.overwrite(
                    at: piece.offset - range.lowerBound, source.part(start ?? piece.storedOffset, piece.length))
            }
            return Bytes(result)
        }

        /// Applies an edit, and continues with the layout as it was stored.
        mutating func edit(_ change: (inout LayoutEdit) throws -> Void) throws {
            var fetched: [UInt64: Bytes] = [:]
            while true {
                var edit = LayoutEdit(layout, of: object, isStored: store.objects[object] != nil, fetched: fetched)
                do {
                    try change(&edit)
                } catch let missing as LayoutEdit.MissingBlock where fetched[missing.offset] == nil {
                    fetched[missing.offset] = read(Int(missing.offset)..<Int(missing.offset) + block)
                    continue
                }
                store.apply(Transaction(edit.finish()))
                if edit.layout.summary.base != layout.summary.base { fold = nil }
                for block in edit.changedBlocks.joined() { fold?.rewritten.insert(block) }
                let attributes = store.objects[object]?.attributes
                layout = try #require(try ObjectLayout { attributes?[$0] })
                return #expect(layout == edit.layout)
            }
        }

        /// Stores a base with these stripes, and checks that the chunks that would not be sent are really unchanged.
        mutating func storeBase(_ plan: EncodingPlan, data: (Range<Int>) -> Bytes) -> BaseID {
            let source = plan.source.flatMap { bases[$0] } ?? .empty
            var bytes = source.array
            for chunk in plan.stripes.flatMap({ $0 * plan.dataShards..<($0 + 1) * plan.dataShards }) {
                let (start, size) = (chunk * plan.chunkSize, plan.chunkSize), new = data(start..<start + size)
                if plan.unchangedChunks.contains(chunk) { #expect(source.part(start, size) == new, "chunk \(chunk)") }
                bytes.overwrite(at: start, new)
            }
            let base = BaseID(rawValue: UInt64(bases.count + 1) << 8)
            bases[base] = Bytes(bytes)
            return base
        }

        mutating func write(_ data: Bytes, at start: Int, mayEncode: Bool) throws {
            let end = start + data.count
            expected.overwrite(at: start, data)
            written.formUnion(start / block..<(end + block - 1) / block)
            var probe = LayoutEdit(layout, of: object, isStored: true)
            let size = UInt64(expected.count), whole = (start + block - 1) / block..<max(end, start + block - 1) / block
            try probe.truncate(to: size)
            probe.discard(whole)
            guard mayEncode, data.count >= 2 * block, let plan = policy.directWrite(of: start..<end, to: probe.layout)
            else { return try edit { try $0.write(data, at: UInt64(start)) } }
            let (first, last) = (Int(plan.ranges[0].lowerBound), min(end, Int(plan.ranges[0].upperBound)))
            let base = storeBase(plan) { data.part($0.lowerBound - start, $0.count) }
            directWrites += 1
            try edit { edit in
                try edit.truncate(to: size)
                edit.discard(whole)
                edit.adopt(base, plan, encoded: Array(first / block..<(last + block - 1) / block))
                try edit.write(data[0..<first - start], at: UInt64(start))
                try edit.write(data[last - start..<data.count], at: UInt64(last))
            }
        }

        mutating func zero(_ range: Range<Int>) throws {
            let inside = range.clamped(to: 0..<expected.count)
            expected.overwrite(at: inside.lowerBound, Bytes(repeating: 0, count: inside.count))
            written = written.filter {
                $0 * block < range.lowerBound || min(($0 + 1) * block, expected.count) > range.upperBound
            }
            try edit { try $0.zero(UInt64(range.lowerBound)..<UInt64(range.upperBound)) }
        }

        mutating func truncate(to size: Int) throws {
            expected = Bytes(expected).part(0, size).array
            written = written.filter { $0 * block < size }
            try edit { try $0.truncate(to: UInt64(size)) }
        }

        mutating func beginFold(on trigger: EncodingPolicy.Trigger) {
            guard let (plan, gain) = policy.fold(of: layout, on: trigger) else { return }
            #expect(gain > 0 && plan.stripes.count * plan.stripeSize <= policy.tuning.foldSize)
            let encoded = written.filter { plan.stripes.contains($0 * block / plan.stripeSize) }.sorted()
            let base = storeBase(plan, data: read)
            fold = Fold(base: base, plan: plan, encoded: encoded)
        }

        mutating func commit(_ done: Fold) throws {
            folds += 1
            if !done.rewritten.isEmpty { foldsPastWrites += 1 }
            try edit { $0.adopt(done.base, done.plan, encoded: done.encoded, rewritten: done.rewritten) }
            fold = nil
        }

        /// True if the layout gives the expected size, data and extents in a range.
        func isRight(in range: Range<Int>) -> Bool {
            let inside = range.clamped(to: 0..<expected.count)
            let wanted = written.sorted().reduce(into: [Range<Int>]()) { runs, number in
                let start = runs.last?.upperBound == number * block ? runs.removeLast().lowerBound : number * block
                runs.append(start..<(number + 1) * block)
            }.map { $0.clamped(to: inside) }.filter { !$0.isEmpty }
            let extents = layout.extents(
                in: UInt64(range.lowerBound)..<UInt64(range.upperBound), dataShards: policy.scheme.dataShards)
            return layout.summary.size == expected.count
                && extents.map { Int($0.lowerBound)..<Int($0.upperBound) } == wanted
                && read(range) == Bytes(expected).part(range.lowerBound, range.count)
        }
    }

    @Test(arguments: 1...12) func editsAgreeWithAnArrayOfBytes(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        var model = Model(k: 2 + Int(seed % 3))
        func number(blocks: Int) -> Int {
            let bytes = Int.random(in: 0..<blocks * Self.block, using: &random)
            return random.chance(60) ? bytes / Self.block * Self.block : bytes
        }
        for step in 0..<200 {
            // The object is small at first, so that its chunks grow.
            let offset = number(blocks: step < 30 ? 3 : 24)
            let length = max(1, number(blocks: step < 30 || random.chance(60) ? 3 : 20))
            switch Int.random(in: 0..<20, using: &random) {
            case 0..<10:
                // The period is no divisor of a block, so data at a wrong offset differs.
                let pattern = (0..<251).map { _ in UInt8.random(in: 1...255, using: &random) }
                var data = pattern
                while data.count < length { data += data }
                try model.write(Bytes(data)[0..<length], at: offset, mayEncode: random.chance(60))
            case 10..<13: try model.zero(offset..<offset + length)
            case 13: try model.truncate(to: offset)
            default:
                if let fold = model.fold {
                    try model.commit(fold)
                } else {
                    model.beginFold(on: [.idle, .atRest, .overflow][step % 3])
                }
            }
            let isRight = model.isRight(in: 0..<model.expected.count + 1) && model.isRight(in: offset / 2..<offset + 1)
            try #require(isRight, "step \(step)")
        }
        #expect(model.directWrites > 0 && model.folds > 0 && model.foldsPastWrites > 0)
    }

    /// A write must not depend on a fold.
    @Test func layoutHoldsTheLargestObjectEntirelyInTheOverlay() throws {
        let (size, part) = (StorageLimits.objectSize, Bytes(repeating: 1, count: 32 << 20))
        var (layout, attributes) = (ObjectLayout(), [Name: Bytes]())
        func edit(_ change: (inout LayoutEdit) throws -> Void) throws {
            var edit = LayoutEdit(layout, of: Self.object, isStored: !attributes.isEmpty)
            try change(&edit)
            for operation in edit.finish() {
                switch operation {
                case .setAttribute(_, let name, let value): attributes[name] = value
                case .removeAttribute(_, let name): attributes[name] = nil
                case .write(_, let offset, let data): #expect(offset + UInt64(data.count) <= size)
                default: break
                }
            }
            layout = try #require(try ObjectLayout { attributes[$0] })
            #expect(layout == edit.layout && attributes.values.allSatisfy { $0.count <= StorageLimits.attributeValue })
        }
        for offset in stride(from: 0, to: size, by: part.count).reversed() {
            try edit { try $0.write(part, at: offset) }
        }
        // This write frees slots that are not consecutive, and there are no others.
        try edit { try $0.write(part, at: size / 8) }
        #expect(attributes.count == 2 && layout.summary.overlayBlocks == Int(size) / Self.block)
        #expect(layout.extents(in: 0..<size, dataShards: 2) == [0..<size])
        try edit { try $0.truncate(to: 0) }
        #expect(attributes.count == 1 && layout.summary.overlayBlocks == 0)
    }

    @Test func plainObjectKeepsItsBlocksWhereTheyAre() {
        let layout = ObjectLayout(plainSize: 20_000, extents: [0..<100, 200..<4096, 12_288..<20_000])
        let pieces = layout.pieces(of: 0..<30_000, dataShards: 2)
        #expect(pieces.map { [$0.offset, $0.storedOffset, $0.length] } == [[0, 0, 4096], [12_288, 12_288, 7712]])
        #expect(layout.summary.overlayBlocks == 3 && pieces.allSatisfy { $0.position == nil })
    }

    @Test func storedFormatIsPinned() throws {
        let policy = EncodingPolicy(scheme: Model(k: 2).policy.scheme, tuning: .small, newestClone: SnapID(9))
        var edit = LayoutEdit(ObjectLayout(), of: Self.object, isStored: false)
        try edit.truncate(to: 0x8000)
        let plan = try #require(policy.directWrite(of: 0x4000..<0x8000, to: edit.layout))
        edit.adopt(BaseID(rawValue: 0x7_0000_0100), plan, encoded: [4, 5, 6, 7])
        for block: UInt64 in [0, 6] { try edit.write(Bytes(blocks: "x"), at: block * 4096) }
        try edit.zero(0..<4096)
        let fields: [[UInt8]] = [
            [1], [0, 0x80, 0, 0, 0, 0, 0, 0], [0, 1, 0, 0, 7, 0, 0, 0], [0, 0x20, 0, 0], [1, 0, 0, 0],
            [UInt8](repeating: 0, count: 24), [9, 0, 0, 0, 0, 0, 0, 0],
            [1, 0, 0, 0, 0xb0, 0, 0, 0, 0, 0, 0, 0], [1, 0, 0, 0, 8, 0, 0, 0, 0, 0, 0, 0],
            [1, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0], [4, 0, 0, 0, 0xff, 0xff, 6, 0],
        ]
        let bytes = Bytes(fields.flatMap { $0 })
        #expect(edit.layout.encoded.first.array == bytes.array)
        #expect(try ObjectLayout { $0 == "_layout" ? bytes : nil } == edit.layout)
        let others = [Bytes(bytes.array + [0]), Bytes([2] + bytes.array.dropFirst())]
        for bad in (0..<bytes.count).map({ bytes[0..<$0] }) + others {
            #expect(throws: WireError.self) { try ObjectLayout { $0 == "_layout" ? bad : nil } }
        }
    }
}

extension [UInt8] {
    /// Replaces bytes, and grows with zeros as needed.
    fileprivate mutating func overwrite(at offset: Int, _ data: Bytes) {
        self += [UInt8](repeating: 0, count: Swift.max(0, offset + data.count - count))
        replaceSubrange(offset..<offset + data.count, with: data.array)
    }
}

extension Bytes {
    /// A range of these bytes, which continue with zeros.
    fileprivate func part(_ offset: Int, _ length: Int) -> Bytes {
        let inside = self[(offset..<offset + length).clamped(to: 0..<count)]
        return Bytes(inside.array + [UInt8](repeating: 0, count: length - inside.count))
    }
}
