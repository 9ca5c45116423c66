import CommandSupport
import Glibc
import RADOS
import RBD
import Wire

/// Imports the bytes of an image into a new one.
enum RawImport {
    /// Creates the image `name`, which appears only when all data is written.
    static func run(
        _ source: any ImageSource, to name: Name, _ pool: RADOSPool, _ layout: ImageOptions, _ grain: Int,
        _ report: Progress?
    ) async throws {
        guard source.size != 0 else {
            throw CommandError(
                errno: EINVAL, "\(source.path) is empty: 'rbd create --size 0' makes an image without data")
        }
        // If the size is only known at the end, nothing limits how much is written.
        let size = source.size.map { ByteCount($0) } ?? ImageLimits.size.upperBound
        try await ImageImport.createAndFillImage(name, pool, size, layout) { creator in
            let end = try await AsyncImage.writing(to: name, in: pool, as: creator.actor) { writer in
                if let pipe = source as? InputFile, pipe.size == nil {
                    return try await copyPipe(pipe, to: writer, grain)
                }
                return try await copy(source, to: writer, grain, report)
            }
            if source.size == nil { try await ImageCreator(creator).setSizeOfImport(ByteCount(end), name) }
        }
    }

    private static func copy(
        _ source: any ImageSource, to writer: ImageWriter, _ grain: Int, _ report: Progress?
    ) async throws -> UInt64 {
        let size = source.size ?? 0
        var position: UInt64 = 0
        while let range = try source.data(from: position) {
            position = range.lowerBound
            while position < range.upperBound {
                try Task.checkCancellation()
                // Pieces end at object boundaries.
                let piece = UInt64(InputFile.pieceBytes)
                let wanted = Int(min(range.upperBound - position, piece - position % piece))
                guard let bytes = try source.read(at: position, wanted), bytes.count == wanted else {
                    throw CommandError(errno: EIO, "\(source.path): it has become shorter than its \(size) bytes")
                }
                try await writer.write(offset: position, bytes, withoutZerosOf: grain, isNew: true)
                position += UInt64(wanted)
                report?(position, size)
            }
        }
        return size
    }

    private static func copyPipe(_ file: InputFile, to writer: ImageWriter, _ grain: Int) async throws -> UInt64 {
        var position: UInt64 = 0
        while let piece = try file.next() {
            try Task.checkCancellation()
            try await writer.write(offset: position, piece, withoutZerosOf: grain, isNew: true)
            position += UInt64(piece.count)
        }
        return position
    }
}
