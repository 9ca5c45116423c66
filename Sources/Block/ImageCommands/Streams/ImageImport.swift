import CommandSupport
import Glibc
import Protocol
import RADOS
import RBD
import Wire

/// Imports exports and diffs into images.
enum ImageImport {
    /// The format of a file, according to its beginning.
    static func detectFormat(_ first: Bytes) -> ExportVersion {
        let banner = ExportRecord.banner
        return first.count >= banner.count && first[0..<banner.count] == banner ? .complete : .raw
    }

    static func importHistory(
        _ file: InputFile, to name: Name, _ pool: RADOSPool, _ request: LayoutRequest, _ grain: Int, _ report: Progress?
    ) async throws {
        var input = StreamInput()
        var decoder = ExportDecoder()
        var found = LayoutRequest()
        var metadata: [Metadata] = []
        let header = try readRecord(&input, file) { (input: inout StreamInput) throws(WireError) -> ExportRecord? in
            // The records before the diffs describe the image's layout. Options of the command take precedence.
            while let record = try decoder.next(from: &input) {
                switch record {
                case .order(let order):
                    guard request.order == nil else { continue }
                    guard let order = UInt8(exactly: order), ImageLimits.order.contains(order) else {
                        throw WireError("objects of 2^\(order) bytes are not possible: give another --object-size")
                    }
                    found.order = order
                case .stripeUnit(let unit): found.stripeUnit = unit
                case .stripeCount(let count): found.stripeCount = count
                case .features(let bits):
                    found.features = Set(ImageFeature.all(in: bits)).intersection([.exclusiveLock, .deepFlatten])
                case .metadata(let key, let value): metadata.append(Metadata(key: key.text, value: String(value)))
                case .diffs, .diff, .end: return record
                }
            }
            return nil
        }
        guard case .diffs? = header else { throw truncationError(file) }
        var options = try request.options(like: found.model(order: request.order))
        options.features = options.features ?? found.features
        if request.features == nil, !request.isShared, found.features?.contains(.exclusiveLock) == false {
            Notice.printMessage("like its source, the image lacks exclusive-lock, so several clients can write at once")
        }
        // The first diff contains the size.
        try await createAndFillImage(name, pool, ImageLimits.size.lowerBound, options) { [metadata] creator in
            try await Images(creator).setMetadata(metadata, of: name)
            try await withImporter(DiffImporter(name, in: pool, as: creator.actor, isNew: true, grain: grain)) {
                importer in
                while true {
                    let record = try readRecord(&input, file) { (input: inout StreamInput) throws(WireError) in
                        try decoder.next(from: &input)
                    }
                    switch record {
                    case .diff(let record)?:
                        try await importer.take(record)
                        report?(input.position, max(file.size ?? .max, 1))
                    case .end?: return
                    case nil: throw truncationError(file)
                    default: continue
                    }
                }
            }
        }
        // Earlier versions wrote a migration's internal snapshot into backups of an image that was being migrated. That
        // snapshot is hidden, and would prevent the removal of the image.
        let images = Images(pool: pool)
        for snapshot in try await images.info(name).header.snapshots where snapshot.isOfMove {
            try await images.removeSnapshot(snapshot.name, of: name)
        }
    }

    static func importDiff(
        _ file: InputFile, to info: ImageInfo, _ pool: RADOSPool, _ grain: Int, _ report: Progress?
    ) async throws {
        var input = StreamInput()
        var decoder = DiffDecoder()
        let name = info.name
        let importer = DiffImporter(name, in: pool, isNew: false, grain: grain, report: Notice.printMessage)
        importer.pin(info)
        try await withImporter(importer) { importer in
            while !decoder.isEnded {
                let record = try readRecord(&input, file) { (input: inout StreamInput) throws(WireError) in
                    try decoder.next(from: &input)
                }
                guard let record else {
                    let truncated = truncationError(file)
                    guard importer.hasChanged else { throw truncated }
                    throw CommandError(
                        errno: truncated.errno,
                        "\(truncated.description); a part of it is in '\(name)' now: import it again when it is complete"
                    )
                }
                try await importer.take(record)
                report?(input.position, max(file.size ?? .max, 1))
            }
        }
    }

    /// The next record of a stream; nil if the stream ends first.
    static func readRecord<Record>(
        _ input: inout StreamInput, _ file: InputFile, _ decode: (inout StreamInput) throws(WireError) -> Record?
    ) throws(CommandError) -> Record? {
        while true {
            do throws(WireError) {
                if let record = try decode(&input) { return record }
            } catch {
                throw CommandError(errno: EINVAL, "\(file.path): \(error)")
            }
            guard let piece = try file.next() else { return nil }
            input.append(piece)
        }
    }

    static func truncationError(_ file: InputFile) -> CommandError {
        CommandError(errno: EINVAL, "\(file.path): it is cut off: its end is missing")
    }

    /// Runs `body` with the importer, and always closes the image afterwards.
    static func withImporter(
        _ importer: DiffImporter, _ body: (DiffImporter) async throws -> Void
    ) async throws {
        do {
            try await body(importer)
            await importer.end()
        } catch {
            await importer.end()
            throw error
        }
    }

    /// Creates an image that becomes visible only after `body` has written it. `body` must write as the actor of the
    /// `ImageStore` passed to it.
    static func createAndFillImage(
        _ name: Name, _ pool: RADOSPool, _ size: ByteCount, _ layout: ImageOptions,
        _ body: (ImageStore) async throws -> Void
    ) async throws {
        try await ImageCreator(ImageStore(pool: pool)).importImage(name, size: size, options: layout) {
            creator async throws(RBDError) in
            do { try await body(creator) } catch {
                let failure = CommandError(error)
                throw RBDError(errno: failure.errno, failure.description)
            }
        }
    }
}

/// Checks a diff in a file, without its data.
enum DiffCheck {
    /// Throws an error that describes what is wrong with the diff.
    static func run(_ file: InputFile) throws(CommandError) {
        var (input, decoder, position) = (StreamInput(), DiffDecoder(), UInt64(0))
        while true {
            do throws(WireError) {
                while let record = try decoder.next(from: &input) {
                    if record == .end { return }
                    guard case .data = record else { continue }
                    let data = decoder.passData()
                    let here = min(data, UInt64(input.count))
                    input.drop(Int(here))
                    position += data - here
                }
            } catch {
                throw CommandError(errno: EINVAL, "\(file.path): \(error)")
            }
            guard let more = try file.read(at: position, 1 << 16) else { throw ImageImport.truncationError(file) }
            input.append(more)
            position += UInt64(more.count)
        }
    }
}
