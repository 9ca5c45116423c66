import Conditions
import NBD
import NIOCore
import Testing

/// Compares the memory disk with a byte array: writes, zeroing, reads and reported holes.
@Suite struct MemoryDiskTests {
    /// A client of the disk with replies in chunks.
    private struct Client {
        let disk: MemoryDisk
        let machine: Transmission

        init(size: UInt64) throws {
            let disk = try #require(MemoryDisk(size: size))
            self.disk = disk
            machine = Transmission(
                connection: ConnectionID(1), export: disk,
                negotiated: NegotiatedOptions(format: .structured, contexts: disk.description.contexts),
                budget: ByteBudget(), recent: RecentChanges(), seesEnd: false
            ) {}
        }

        func ask(_ request: [UInt8]) -> ByteBuffer {
            machine.receive(ByteBuffer(bytes: request), for: disk)
            var received = ByteBuffer()
            while let payload = machine.replies.next() { received.writeBytes(payload.joined.array) }
            machine.clientReceived(allBut: 0)
            machine.resume(for: disk, isSocketFull: false)
            return received
        }

        func change(_ request: [UInt8]) -> Bool { Array(ask(request).readableBytesView) == ServerBytes.reply(0) }

        /// The data of a range, and how many of its bytes arrived as holes.
        func read(_ offset: Int, _ length: Int) -> (data: [UInt8], holes: Int) {
            var received = ask(ClientBytes.read(UInt64(offset), UInt32(length)))
            var data = [UInt8](repeating: 0, count: length)
            var (covered, holes) = (0, 0)
            while let (_, _, type, _, count) = received.readMultipleIntegers(
                as: (UInt32, UInt16, UInt16, UInt64, UInt32).self)
            {
                let start = Int(received.readInteger(as: UInt64.self)!) - offset
                #expect(start == covered, "chunks follow each other")
                if type == ChunkType.offsetHole {
                    let hole = Int(received.readInteger(as: UInt32.self)!)
                    (covered, holes) = (covered + hole, holes + hole)
                } else {
                    let bytes = received.readBytes(length: Int(count) - 8)!
                    data.replaceSubrange(start..<start + bytes.count, with: bytes)
                    covered += bytes.count
                }
            }
            #expect(covered == length)
            return (data, holes)
        }

        /// For each byte of a range, whether block status reports it as data.
        func isData(_ offset: Int, _ length: Int) -> [Bool] {
            var result: [Bool] = []
            while result.count < length {
                var received = ask(
                    ClientBytes.request(
                        Command.blockStatus, offset: UInt64(offset + result.count),
                        length: UInt32(length - result.count)))
                received.moveReaderIndex(forwardBy: 24)
                while let (count, flags) = received.readMultipleIntegers(as: (UInt32, UInt32).self) {
                    result += [Bool](repeating: flags == 0, count: Int(count))
                }
            }
            return result
        }
    }

    @Test(.whenOptimised) func diskMatchesByteArrayModel() throws {
        var random = Seeded(seed: Seeded.ofThisRun(#function))
        for _ in 0..<Seeded.rounds(20) {
            let size = Int.random(in: 1...500_000, using: &random)
            let client = try Client(size: UInt64(size))
            var model = [UInt8](repeating: 0, count: size)
            for step in 0..<60 {
                let offset = Int.random(in: 0..<size, using: &random)
                // Use long ranges too, since mostly those cover whole blocks.
                let length = min(
                    size - offset, Int.random(in: 1...(Bool.random(using: &random) ? 9000 : size), using: &random))
                switch Int.random(in: 0..<5, using: &random) {
                case 0, 1:
                    let data = [UInt8](repeating: UInt8(step + 1), count: length)
                    #expect(client.change(ClientBytes.write(UInt64(offset), data)))
                    model.replaceSubrange(offset..<offset + length, with: data)
                case 2, 3:
                    let (command, flags) = [(Command.trim, 0), (Command.writeZeroes, 0), (Command.writeZeroes, 2)]
                        .randomElement(using: &random)!
                    let request = ClientBytes.request(
                        command, flags: UInt16(flags), offset: UInt64(offset), length: UInt32(length))
                    #expect(client.change(request))
                    model.replaceSubrange(offset..<offset + length, with: [UInt8](repeating: 0, count: length))
                    if flags == 2 { #expect(client.isData(offset, length).allSatisfy { $0 }, "the space is kept") }
                default:
                    #expect(client.read(offset, length).data == Array(model[offset..<offset + length]))
                }
            }
            #expect(client.read(0, size).data == model)
            for (byte, isData) in zip(model, client.isData(0, size)) where byte != 0 && !isData {
                Issue.record("data is told to be a hole")
                break
            }
        }
    }

    @Test func unwrittenAndTrimmedRangesAreHoles() throws {
        let client = try Client(size: 1 << 40)
        #expect(client.change(ClientBytes.write(1 << 39, [1, 2, 3])))
        let around = (1 << 39) - 65_536
        #expect(client.read(around, 3 * 65_536).holes == 2 * 65_536)
        #expect(client.change(ClientBytes.request(Command.trim, offset: UInt64(around), length: .max)))
        #expect(client.read(around, 3 * 65_536).holes == 3 * 65_536, "it is given back")
    }

    @Test func invalidSizesAreRejected() {
        #expect(MemoryDisk(size: 0) == nil)
        #expect(MemoryDisk(size: Limits.memoryDiskBytes + 1) == nil && MemoryDisk(size: .max) == nil)
    }
}
