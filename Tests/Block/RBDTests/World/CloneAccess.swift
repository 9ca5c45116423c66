import Protocol
import RBD
import Wire

/// An `ImageAccess` over an open image whose operations complete at once.
private struct CloneAccess: ImageAccess {
    let handle: OpenClone
    let label = "rbd/c"
    var size: UInt64 { handle.image.size }
    var layout: ImageLayout { handle.image.layout }

    func begin(_ operation: ImageOperation) -> PendingOutcome {
        let pending = PendingOutcome()
        pending.finish(handle.ended(operation))
        return pending
    }
}

extension Image {
    /// Starts an `ImageAccess` operation.
    func begin(_ operation: ImageOperation, reply: Reply) {
        switch operation {
        case .read(let offset, let length): read(offset: offset, length: length, reply: reply)
        case .write(let offset, let data): write(offset: offset, data: data, reply: reply)
        case .discard(let offset, let length): discard(offset: offset, length: length, reply: reply)
        case .ask(let query, let offset, let length):
            ask(query, offset: offset, length: length, isOne: false, reply: reply)
        }
    }
}

extension OpenClone {
    /// The diff of the image since a snapshot, or of its whole content.
    func diff(since snapshot: ImageSnapshot?) async throws -> [DiffRecord] {
        let exporter = DiffExporter(of: CloneAccess(handle: self), since: snapshot)
        var records: [DiffRecord] = []
        while let record = try await exporter.next() { records.append(record) }
        return records
    }
}

extension [DiffRecord] {
    /// The ranges that the records cover.
    var ranges: [Range<UInt64>] {
        compactMap { record in
            switch record {
            case .data(let offset, let length), .zeros(let offset, let length): offset..<offset + length
            default: nil
            }
        }
    }

    /// The result of applying the records to `content`.
    func applied(to content: [UInt8]) -> [UInt8] {
        var (content, position) = (content, 0)
        for record in self {
            switch record {
            case .size(let size):
                content =
                    content.prefix(Int(size)) + [UInt8](repeating: 0, count: Swift.max(0, Int(size) - content.count))
            case .data(let offset, _): position = Int(offset)
            case .bytes(let bytes):
                content.replaceSubrange(position..<position + bytes.count, with: bytes.array)
                position += bytes.count
            case .zeros(let offset, let length):
                content.replaceSubrange(
                    Int(offset)..<Int(offset + length), with: [UInt8](repeating: 0, count: Int(length)))
            default: break
            }
        }
        return content
    }
}
