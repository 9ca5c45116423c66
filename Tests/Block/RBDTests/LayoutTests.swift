import ClientTestSupport
import Protocol
import RADOS
import Testing
import Wire

import RBD

/// Which object holds which bytes.
@Suite struct LayoutTests {
    /// The formula from Ceph's documentation, byte by byte.
    private func documented(_ position: UInt64, _ layout: ImageLayout) -> (object: UInt64, offset: UInt64) {
        let (unit, count, object) = (layout.stripeUnit, layout.stripeCount, layout.objectSize)
        let stripesPerObject = object / unit
        let block = position / unit
        let stripe = block / count
        let stripePosition = block % count
        let objectSet = stripe / stripesPerObject
        return (
            objectSet * count + stripePosition, stripe % stripesPerObject * unit + position % unit
        )
    }

    private func draw(_ generator: inout SeededGenerator) throws -> ImageLayout {
        let order = UInt8(12 + generator.next() % 14)
        return try ImageLayout(
            order: order, stripeUnit: 4096 << (generator.next() % UInt64(order - 11)),
            stripeCount: 1 + generator.next() % 9)
    }

    @Test func byteMappingMatchesCeph() throws {
        for seed in testSeeds(50) {
            var generator = SeededGenerator(seed: seed)
            let layout = try draw(&generator)
            let comment: Comment = "seed \(seed): \(layout)"
            for _ in 0..<200 {
                // Half of the positions are near the edge of a unit.
                let somewhere = generator.next() % (1 << 50)
                let position =
                    generator.next() % 2 == 0 ? somewhere : (somewhere / 4096 + 1) * 4096 - generator.next() % 2
                let (object, offset) = documented(position, layout)
                let found = layout.locate(of: position)
                #expect(found == (object, offset), comment)
                #expect(layout.position(of: offset, in: object) == position, comment)
                #expect(layout.bytes(of: object, before: position) == offset, comment)
                #expect(layout.bytes(of: object, before: position + 1) == offset + 1, comment)
                #expect(layout.objects(of: position..<position + 1) == object...object, comment)
            }
        }
    }

    /// The objects' parts of a range cover each of its bytes exactly once.
    @Test func rangesAreSplitAmongObjects() throws {
        for seed in testSeeds(50) {
            var generator = SeededGenerator(seed: seed)
            let layout = try ImageLayout(
                order: 14, stripeUnit: 4096 << (generator.next() % 3), stripeCount: 1 + generator.next() % 5)
            let start = generator.next() % 500_000
            let range = start..<start + 1 + generator.next() % 200_000
            var found: [Range<UInt64>] = []
            for object in layout.objects(of: range) {
                let part = layout.part(of: range, in: object)
                let ranges = layout.ranges(of: part, in: object)
                #expect(ranges.reduce(0) { $0 + $1.count } == part.count)
                for range in ranges { #expect(layout.locate(of: range.lowerBound).object == object, "seed \(seed)") }
                found += ranges
            }
            found.sort { $0.lowerBound < $1.lowerBound }
            #expect(found.first?.lowerBound == range.lowerBound && found.last?.upperBound == range.upperBound)
            for (one, next) in zip(found, found.dropFirst()) {
                #expect(one.upperBound == next.lowerBound, "seed \(seed)")
            }
            let last = stride(from: 0, to: range.upperBound, by: 4096).map { documented($0, layout).object }.max()
            #expect(layout.objectCount(range.upperBound) == last.map { $0 + 1 }, "seed \(seed)")
        }
    }

    @Test func invalidLayoutsAreRejected() throws {
        for (unit, count) in [(512, 2), (12_288, 2), (8 << 20, 2), (0, 2), (65_536, 0), (65_536, 4097)]
            as [(UInt64, UInt64)]
        {
            let error = #expect(throws: RBDError.self) {
                try ImageLayout(order: 22, stripeUnit: unit, stripeCount: count)
            }
            #expect(error?.errno == 22)
        }
        let striped = try ImageLayout(order: 22, stripeUnit: 65_536, stripeCount: 4)
        #expect(try LayoutRequest().options(like: striped).layout == striped)
        #expect(try LayoutRequest(order: 20).options(like: striped).layout.stripeCount == 4)
        #expect(throws: RBDError.self) { try LayoutRequest(order: 12).options(like: striped) }
        #expect(try LayoutRequest(stripeCount: 1).options(like: striped).layout == ImageLayout())
        #expect(throws: RBDError.self) { try LayoutRequest(stripeCount: 2).options() }
        // Numbers that no image reaches.
        #expect(striped.bytes(of: .max, before: 1 << 62) == 0 && ImageLayout().objectCount(1) == 1)
    }

    /// Compares random requests with an array, and checks that each object holds what Ceph's formula says.
    @Test func stripedImagesMatchFlatArrayModel() throws {
        for seed in testSeeds(12) {
            var generator = SeededGenerator(seed: seed)
            let layout = try ImageLayout(
                order: UInt8(12 + generator.next() % 3), stripeUnit: 4096, stripeCount: 1 + generator.next() % 90)
            let size = 100_000 + Int(generator.next() % 100_000)
            let rig = ImageRig(seed: seed, size: UInt64(size), layout)
            var model = [UInt8](repeating: 0, count: size)
            let comment: Comment = "seed \(seed): \(layout)"
            for _ in 0..<25 {
                let start = Int(generator.next() % UInt64(size))
                let most = generator.next() % 3 == 0 ? size : 20_000
                let range = start..<start + 1 + Int(generator.next() % UInt64(min(most, size - start)))
                switch generator.next() % 4 {
                case 0, 1:
                    let data = range.map { UInt8(truncatingIfNeeded: $0 / 700 &+ Int(seed)) | 1 }
                    let write = rig.write(UInt64(start), data)
                    rig.cluster.settle()
                    #expect(rig.answers[write] == .done, comment)
                    model.replaceSubrange(range, with: data)
                case 2:
                    let reply = rig.next()
                    rig.image.discard(offset: UInt64(start), length: UInt64(range.count), reply: reply)
                    rig.cluster.settle()
                    #expect(rig.answers[reply.number] == .done, comment)
                    model.replaceSubrange(range, with: repeatElement(0, count: range.count))
                default:
                    let reply = rig.next()
                    rig.image.ask(
                        .hasData, offset: UInt64(start), length: UInt64(range.count),
                        isOne: generator.next() % 2 == 0, reply: reply)
                    rig.cluster.settle()
                    guard case .extents(let extents)? = rig.answers[reply.number] else {
                        Issue.record("\(String(describing: rig.answers[reply.number]))")
                        continue
                    }
                    var position = start
                    for extent in extents {
                        let end = position + Int(extent.length)
                        let isZero = extent.matches || model[position..<end].allSatisfy { $0 == 0 }
                        #expect(isZero, comment)
                        position = end
                    }
                    #expect(position > start && position <= range.upperBound, comment)
                }
                let read = rig.read(UInt64(start), range.count)
                rig.cluster.settle()
                let isEqual = rig.bytes(read, count: range.count) == Array(model[range])
                try #require(isEqual, comment)
            }
            let isPlaced = stride(from: 0, to: size, by: 1021).allSatisfy { position in
                guard model[position] != 0 else { return true }
                let (object, offset) = documented(UInt64(position), layout)
                let name = ImageNaming.dataObject(prefix: Array("rbd_data.1".utf8), number: object).description
                return rig.cluster.objects.object(name)?.data[Int(offset)] == model[position]
            }
            #expect(isPlaced, comment)
        }
    }

    /// The feature bit makes earlier releases reject a striped image.
    @Test func stripedHeaderMatchesRBD() async throws {
        let bench = ImageBench()
        let layout = try ImageLayout(order: 22, stripeUnit: 65_536, stripeCount: 16)
        let info = try await bench.images.create("x", size: ByteCount(1 << 30), options: ImageOptions(layout: layout))
        let omap = try #require(bench.pool.objects.object("rbd_header.\(info.id)")).omap
        #expect(omap[Bytes("features")]?.array == [2 | 32, 0, 0, 0, 0, 0, 0, 0])
        #expect(omap[Bytes("stripe_unit")]?.array == [0, 0, 1, 0, 0, 0, 0, 0])
        #expect(omap[Bytes("stripe_count")]?.array == [16, 0, 0, 0, 0, 0, 0, 0])
        #expect(try await bench.images.info("x").header.layout == layout)
    }
}
