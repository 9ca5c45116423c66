import ObjectStore

/// A device on which every operation completes at once, and which keeps only the superblocks. So measurements with it
/// show the cost of the program alone.
final class IdleDevice: BlockDevice {
    private(set) var size: UInt64 = 0
    let growable: UInt64 = 1 << 40
    private let beginning = BlockBuffer(count: 64 << 10)
    private var done: [IOCompletion] = []

    func write(_ parts: [UnsafeRawBufferPointer], at offset: UInt64, durable: Bool, tag: IOTag) {
        var offset = offset
        for part in parts {
            keep(part, at: offset)
            offset += UInt64(part.count)
        }
        done.append(IOCompletion(tag: tag, result: Int64(parts.reduce(0) { $0 + $1.count })))
    }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64, durable: Bool, tag: IOTag) {
        keep(bytes, at: offset)
        done.append(IOCompletion(tag: tag, result: Int64(bytes.count)))
    }

    private func keep(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) {
        guard offset < UInt64(beginning.count), let from = bytes.baseAddress else { return }
        let count = min(bytes.count, beginning.count - Int(offset))
        (beginning.base + Int(offset)).copyMemory(from: from, byteCount: count)
    }

    func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64, tag: IOTag) {
        readNow(into: buffer, at: offset)
        done.append(IOCompletion(tag: tag, result: Int64(buffer.count)))
    }

    func flush(tag: IOTag) { done.append(IOCompletion(tag: tag, result: 0)) }

    func grow(to size: UInt64, tag: IOTag) {
        self.size = size
        done.append(IOCompletion(tag: tag, result: 0))
    }

    func punch(at offset: UInt64, count: Int, tag: IOTag) { done.append(IOCompletion(tag: tag, result: 0)) }
    func fill(at offset: UInt64, count: Int, tag: IOTag) { done.append(IOCompletion(tag: tag, result: 0)) }

    func compute(_ work: @escaping @Sendable () -> Void, tag: IOTag) {
        work()
        done.append(IOCompletion(tag: tag, result: 0))
    }

    func submit() {}

    func poll(_ completions: inout [IOCompletion]) {
        completions.append(contentsOf: done)
        done.removeAll(keepingCapacity: true)
    }

    func readNow(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) {
        if offset + UInt64(buffer.count) <= UInt64(beginning.count) {
            buffer.copyMemory(
                from: UnsafeRawBufferPointer(start: beginning.base + Int(offset), count: buffer.count))
        } else {
            _ = buffer.initializeMemory(as: UInt8.self, repeating: 0)
        }
    }

    func writeNow(_ buffer: UnsafeRawBufferPointer, at offset: UInt64) {
        keep(buffer, at: offset)
        size = max(size, offset + UInt64(buffer.count))
    }

    func flushNow() {}
    func growNow(to size: UInt64) { self.size = max(self.size, size) }
    func punchNow(at offset: UInt64, count: Int) {}
    func fillNow(at offset: UInt64, count: Int) {}
}
