import CUring
import Glibc
import KeyValueStore

/// Block I/O by a few threads with plain system calls, for systems where io_uring is missing or forbidden. The caller
/// that queued an operation keeps its buffers until the operation is reaped or `end` has returned.
typealias IOThreads = WorkerThreads<(operation: FileOperation, file: Int32, tag: IOTag), IOCompletion>

/// What one system call does with a file.
enum FileOperation {
    case write([UnsafeRawBufferPointer], offset: UInt64, durable: Bool)
    case read(UnsafeMutableRawBufferPointer, offset: UInt64)
    case flush
    case allocate(offset: UInt64, length: UInt64)
    case punch(offset: UInt64, length: UInt64)

    /// Bytes moved, or a negative errno.
    fileprivate func perform(on file: Int32) -> Int64 {
        switch self {
        case .write(let parts, let offset, let durable):
            var vector = parts.map {
                iovec(iov_base: UnsafeMutableRawPointer(mutating: $0.baseAddress), iov_len: $0.count)
            }
            return nacre_write_at(file, &vector, UInt32(parts.count), offset, durable ? 1 : 0)
        case .read(let buffer, let offset):
            return nacre_read_at(file, buffer.baseAddress, buffer.count, offset)
        case .flush:
            return fdatasync(file) == 0 ? 0 : -Int64(errno)
        case .allocate(let offset, let length):
            return nacre_allocate_at(file, offset, length)
        case .punch(let offset, let length):
            return nacre_punch_hole(file, offset, length) == 0 ? 0 : -Int64(errno)
        }
    }

    /// Creates threads for these operations. The caller keeps ownership of the descriptor.
    static func makeThreadPool(eventDescriptor: Int32) -> IOThreads {
        IOThreads(limit: 16, eventDescriptor: eventDescriptor) {
            IOCompletion(tag: $0.tag, result: $0.operation.perform(on: $0.file))
        }
    }
}
