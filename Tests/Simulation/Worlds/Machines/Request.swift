import Glibc
import Scenarios

/// A request of a machine to its disk.
final class Request {
    enum Kind { case read, write, discard, zero }

    enum Result {
        /// With the bytes of a read.
        case done([UInt8])
        /// The gateway has answered with this errno.
        case failed(Int32)
        /// The disk has no connection any more.
        case lost
    }

    static let blockBytes = 4096

    let kind: Kind
    let blocks: Range<Int>
    let moment: Int
    /// In microseconds.
    let startTime: UInt64
    /// Nil for a read.
    let change: Change?
    /// The client has given up a connection on which it had sent this request, and has sent it again.
    var wasRepeated = false
    /// Its gateway was handed over while it was in flight.
    var wasHandedOver = false
    /// A later change of some of its blocks began while it was in flight.
    var wasOverlapped = false
    var completion: (Result) -> Void = { _ in }

    init(_ kind: Kind, _ blocks: Range<Int>, moment: Int, time: UInt64, stream: Int?) {
        (self.kind, self.blocks, self.moment, startTime) = (kind, blocks, moment, time)
        change = kind == .read ? nil : Change(at: moment, stream: stream)
    }

    var offset: Int { blocks.lowerBound * Self.blockBytes }
    var length: Int { blocks.count * Self.blockBytes }
    var stamp: UInt64 { kind == .write ? UInt64(moment) : 0 }

    /// Each word of a block has the stamp, and the number of the block.
    var payload: [UInt8] {
        guard kind == .write else { return [] }
        return [UInt8](unsafeUninitializedCapacity: length) { bytes, count in
            count = length
            for block in blocks {
                guard let start = bytes.baseAddress?.advanced(by: (block - blocks.lowerBound) * Self.blockBytes) else {
                    return
                }
                UnsafeMutableRawPointer(start).storeBytes(of: stamp << 24 | UInt64(block), as: UInt64.self)
                var filled = 8
                while filled < Self.blockBytes {
                    memcpy(start + filled, start, filled)
                    filled *= 2
                }
            }
        }
    }

    /// The stamp of each block that was read. It is `UInt64.max` for a torn or misplaced block.
    func stamps(in bytes: [UInt8]) -> [UInt64] {
        bytes.withUnsafeBytes { bytes in
            blocks.map { block in
                guard bytes.count == length,
                    let start = bytes.baseAddress?.advanced(by: (block - blocks.lowerBound) * Self.blockBytes),
                    memcmp(start, start + 8, Self.blockBytes - 8) == 0
                else { return .max }
                let word = start.loadUnaligned(as: UInt64.self)
                return word == 0 ? 0 : word & 0xff_ffff == block ? word >> 24 : .max
            }
        }
    }
}

/// A machine's driver for one disk.
protocol DiskDriver: AnyObject {
    /// Nil until the disk is there.
    var geometry: (blocks: Int, isReadOnly: Bool)? { get }
    /// Why the disk has gone for good.
    var failure: String? { get }
    /// False while it has no connection for requests.
    var isConnected: Bool { get }
    /// Those of its connections, by `Packet.flow`.
    var flows: [UInt16] { get }
    func submit(_ request: Request)
    /// Disconnects in the orderly way if no request is in flight. No request completes afterwards.
    func close()
}

extension [UInt8] {
    mutating func append(big value: Int, _ size: Int) {
        for index in (0..<size).reversed() { append(UInt8(truncatingIfNeeded: value >> (8 * index))) }
    }

    mutating func set(_ offset: Int, little value: Int, _ size: Int) {
        for index in 0..<size { self[offset + index] = UInt8(truncatingIfNeeded: value >> (8 * index)) }
    }

    mutating func set(_ offset: Int, _ bytes: UnsafeRawBufferPointer) {
        withUnsafeMutableBytes { UnsafeMutableRawBufferPointer(rebasing: $0[offset...]).copyMemory(from: bytes) }
    }

    init(zeros count: Int) {
        self.init(unsafeUninitializedCapacity: count) { bytes, filled in
            if let start = bytes.baseAddress { memset(start, 0, count) }
            filled = count
        }
    }
}

extension UnsafeRawBufferPointer {
    func big(_ offset: Int, _ size: Int) -> Int {
        var value = 0
        for index in offset..<offset + size { value = value << 8 | Int(self[index]) }
        return value
    }

    func little(_ offset: Int, _ size: Int) -> Int {
        var value = 0
        for index in 0..<size { value |= Int(self[offset + index]) << (8 * index) }
        return value
    }

    func part(_ offset: Int, _ count: Int) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: self[offset..<offset + count])
    }
}
