import Protocol
import Storage
import Wire

/// What an image and its snapshots must contain. It has one writer, which sends one request for each object at a time. So
/// every read has only one right answer.
struct SimulatedImage {
    /// The value of each block of an object; 0 for zeros.
    typealias Content = [UInt32]

    struct Snapshot {
        let id: SnapID
        let objects: [Content]
    }

    enum Change {
        case write(Range<Int>, UInt32)
        case discard(Range<Int>)
        case remove
    }

    static let blockSize = 4096
    static let blocksPerObject = 128
    static let empty = Content(repeating: 0, count: blocksPerObject)

    let name: String
    private(set) var objects: [Content]
    /// Oldest first.
    private(set) var snapshots: [Snapshot] = []
    private var sequence = SnapID(0)

    init(_ name: String, objects count: Int) {
        self.name = name
        objects = Array(repeating: Self.empty, count: count)
    }

    func name(of object: Int) -> ObjectName { ObjectName("\(name).\(object)") }

    /// The context of its writes.
    var context: SnapContext {
        guard let context = SnapContext(sequence: sequence, snaps: snapshots.reversed().map(\.id)) else {
            preconditionFailure("the snapshots of \(name) are out of order")
        }
        return context
    }

    mutating func takeSnapshot(_ id: SnapID) {
        sequence = id
        snapshots.append(Snapshot(id: id, objects: objects))
    }

    mutating func removeSnapshot(at index: Int) -> SnapID { snapshots.remove(at: index).id }

    /// Records an acknowledged change.
    mutating func apply(_ change: Change, to object: Int) {
        switch change {
        case .write(let blocks, let value): for block in blocks { objects[object][block] = value }
        case .discard(let blocks): for block in blocks { objects[object][block] = 0 }
        case .remove: objects[object] = Self.empty
        }
    }

    // MARK: Bytes

    private static let wordsPerBlock = blockSize / 4
    private static let quartersShift: UInt32 = 28

    /// A value for blocks of which so many quarters cannot be compressed.
    static func value(_ number: UInt32, randomQuarters: Int) -> UInt32 {
        number | UInt32(randomQuarters) << quartersShift
    }

    /// Each word of a block has its value, except these.
    private static func randomWords(of value: UInt32) -> Range<Int> {
        1..<max(1, min(4, Int(value >> quartersShift)) * wordsPerBlock / 4)
    }

    private static func generator(for value: UInt32, block: Int) -> SeededGenerator {
        SeededGenerator(seed: UInt64(value) << 32 | UInt64(block))
    }

    static func operation(for change: Change) -> ObjectOperation {
        switch change {
        case .write(let blocks, let value):
            let data = Bytes(count: blocks.count * blockSize) { bytes in
                let words = bytes.initializeMemory(as: UInt32.self, repeating: value)
                for (index, block) in blocks.enumerated() {
                    var random = generator(for: value, block: block)
                    for word in randomWords(of: value) {
                        words[index * wordsPerBlock + word] = UInt32(truncatingIfNeeded: random.next())
                    }
                }
            }
            return .write(offset: UInt64(blocks.lowerBound * blockSize), data: data)
        case .discard(let blocks):
            return .zero(offset: UInt64(blocks.lowerBound * blockSize), length: UInt64(blocks.count * blockSize))
        case .remove: return .remove
        }
    }

    static func read(_ blocks: Range<Int>) -> ObjectOperation {
        .read(offset: UInt64(blocks.lowerBound * blockSize), length: UInt32(blocks.count * blockSize))
    }

    /// The values of the blocks that were read. Blocks beyond the object's end are zeros, and a mixed block has a value
    /// that is never written.
    static func values(in data: Bytes, of blocks: Range<Int>) -> Content {
        data.withUnsafeBytes { bytes in
            blocks.map { block in
                let start = (block - blocks.lowerBound) * blockSize
                guard start + blockSize <= bytes.count else { return start < bytes.count ? .max : 0 }
                let first = bytes.loadUnaligned(fromByteOffset: start, as: UInt32.self)
                var foreign: UInt32 = 0
                var random = generator(for: first, block: block)
                for word in randomWords(of: first) {
                    let expected = UInt32(truncatingIfNeeded: random.next())
                    foreign |= bytes.loadUnaligned(fromByteOffset: start + word * 4, as: UInt32.self) ^ expected
                }
                for word in randomWords(of: first).upperBound..<wordsPerBlock {
                    foreign |= bytes.loadUnaligned(fromByteOffset: start + word * 4, as: UInt32.self) ^ first
                }
                return foreign == 0 ? first : .max
            }
        }
    }
}
