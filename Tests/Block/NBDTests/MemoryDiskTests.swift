import Conditions
import NBD
import NIOCore
import Testing

/// The disk in memory against plain bytes: what is written, cleared and read back, and what is told to be a hole.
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
                terms: NegotiatedOptions(form: .structured, contexts: disk.description.contexts), budget: ByteBudget()
            ) {}
        }

        func ask(_ request: [UInt8]) -> ByteBuffer {
            machine.receive(ByteBuffer(bytes: request), for: disk)
            var heard = ByteBuffer()
            while let payload = machine.replies.next() { heard.writeBytes(payload.joined.array) }
            machine.clientTook(allBut: 0)
            machine.resume(for: disk, isSocketFull: false)
            return heard
        }

        func change(_ request: [UInt8]) -> Bool { Array(ask(request).readableBytesView) == Hear.reply(0) }

        /// What a range has, and which of it came as holes.
        func read(_ offset: Int, _ length: Int) -> (data: [UInt8], holes: Int) {
            var heard = ask(Say.read(UInt64(offset), UInt32(length)))
            var data = [UInt8](repeating: 0, count: length)
            var (covered, holes) = (0, 0)
            while let (_, _, type, _, count) = heard.readMultipleIntegers(
                as: (UInt32, UInt16, UInt16, UInt64, UInt32).self)
            {
                let start = Int(heard.readInteger(as: UInt64.self)!) - offset
                #expect(start == covered, "chunks follow each other")
                if type == ChunkType.offsetHole {
                    let hole = Int(heard.readInteger(as: UInt32.self)!)
                    (covered, holes) = (covered + hole, holes + hole)
                } else {
                    let bytes = heard.readBytes(length: Int(count) - 8)!
                    data.replaceSubrange(start..<start + bytes.count, with: bytes)
                    covered += bytes.count
                }
            }
            #expect(covered == length)
            return (data, holes)
        }

        /// For each byte of a range, whether it is told to be data.
        func isData(_ offset: Int, _ length: Int) -> [Bool] {
            var result: [Bool] = []
            while result.count < length {
                var heard = ask(
                    Say.request(
                        Command.blockStatus, offset: UInt64(offset + result.count),
                        length: UInt32(length - result.count)))
                heard.moveReaderIndex(forwardBy: 24)
                while let (count, flags) = heard.readMultipleIntegers(as: (UInt32, UInt32).self) {
                    result += [Bool](repeating: flags == 0, count: Int(count))
                }
            }
            return result
        }
    }

    @Test(.whenOptimised) func itIsWhatPlainBytesAre() throws {
        var random = Seeded(seed: Seeded.ofThisRun(#function))
        for _ in 0..<Seeded.rounds(20) {
            let size = Int.random(in: 1...500_000, using: &random)
            let client = try Client(size: UInt64(size))
            var model = [UInt8](repeating: 0, count: size)
            for step in 0..<60 {
                let offset = Int.random(in: 0..<size, using: &random)
                // Most whole blocks are met by long ranges.
                let length = min(
                    size - offset, Int.random(in: 1...(Bool.random(using: &random) ? 9000 : size), using: &random))
                switch Int.random(in: 0..<5, using: &random) {
                case 0, 1:
                    let data = [UInt8](repeating: UInt8(step + 1), count: length)
                    #expect(client.change(Say.write(UInt64(offset), data)))
                    model.replaceSubrange(offset..<offset + length, with: data)
                case 2, 3:
                    let (command, flags) = [(Command.trim, 0), (Command.writeZeroes, 0), (Command.writeZeroes, 2)]
                        .randomElement(using: &random)!
                    let request = Say.request(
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

    @Test func whatIsNotThereIsAHole() throws {
        let client = try Client(size: 1 << 40)
        #expect(client.change(Say.write(1 << 39, [1, 2, 3])))
        let around = (1 << 39) - 65_536
        #expect(client.read(around, 3 * 65_536).holes == 2 * 65_536)
        #expect(client.change(Say.request(Command.trim, offset: UInt64(around), length: .max)))
        #expect(client.read(around, 3 * 65_536).holes == 3 * 65_536, "it is given back")
    }

    @Test func sizesThatCannotBeAreRefused() {
        #expect(MemoryDisk(size: 0) == nil)
        #expect(MemoryDisk(size: Limits.memoryDiskBytes + 1) == nil && MemoryDisk(size: .max) == nil)
    }
}
