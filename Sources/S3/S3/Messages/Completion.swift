import S3Format
import SecureTransport
import Wire

/// The request that completes a multipart upload.
struct Completion: Sendable {
    struct Part: Sendable {
        var number: UInt16
        /// The MD5; empty if the client's ETag is malformed.
        var digest: Bytes
        var checksums: [ChecksumKind: String] = [:]
    }

    private(set) var parts: [Part] = []
    private let size: UInt64?
    /// The checksum of the whole object.
    let checksum: (kind: ChecksumKind, value: String)?
    /// FULL_OBJECT or COMPOSITE.
    let checksumType: String?

    init(_ document: XMLElement, _ fields: HeaderFields) throws(S3Error) {
        size = fields["x-amz-mp-object-size"].flatMap { UInt64($0) }
        guard size != nil || fields["x-amz-mp-object-size"] == nil else {
            throw S3Error(.invalidArgument, "x-amz-mp-object-size is not a number of bytes")
        }
        checksum = try fields.declaredChecksum()
        checksumType = fields["x-amz-checksum-type"]?.uppercased()
        let elements = document.all("Part")
        guard document.name == "CompleteMultipartUpload", (1...Manifest.partLimit).contains(elements.count) else {
            throw .malformed
        }
        for element in elements {
            let part = try Self.part(element)
            // If two parts have the same number, the last one wins.
            if parts.last?.number == part.number { parts.removeLast() }
            guard parts.last.map({ $0.number < part.number }) ?? true else {
                throw S3Error(
                    .invalidPartOrder,
                    "The list of parts was not in ascending order. The parts list must be specified in order by part number."
                )
            }
            parts.append(part)
        }
    }

    private static func part(_ element: XMLElement) throws(S3Error) -> Part {
        let digits = element["PartNumber"]?.text.filter { !$0.isWhitespace } ?? ""
        guard let number = UInt16(digits), let tag = element["ETag"]?.text else { throw .malformed }
        var part = Part(
            number: number, digest: Bytes(hexadecimal: tag.filter { $0 != "\"" && !$0.isWhitespace }) ?? .empty)
        for child in element.children where child.name.hasPrefix("Checksum") {
            let value = child.text.filter { !$0.isWhitespace }
            guard !value.isEmpty else { continue }
            guard let kind = ChecksumKind.allCases.first(where: { $0.element == child.name }) else {
                throw .notImplemented(child.name)
            }
            part.checksums[kind] = value
        }
        return part
    }

    /// The ETag of the completed object.
    var tag: EntityTag {
        let digests = Bytes.encoding { writer in for part in parts { writer.writeRaw(part.digest) } }
        return EntityTag(Digest.of(digests, .md5), parts: UInt16(parts.count))
    }

    static let invalidPart = S3Error(
        .invalidPart,
        "One or more of the specified parts could not be found. The part may not have been uploaded, or the specified "
            + "entity tag may not match the part's entity tag.")

    /// The stored parts that the client selected, in the order of `parts`.
    func select(from stored: [(number: UInt16, part: PartRecord)]) throws(S3Error) -> [PartRecord] {
        let records = Dictionary(stored.map { ($0.number, $0.part) }) { $1 }
        let selected = try parts.map { part throws(S3Error) in
            guard let record = records[part.number], record.digest == part.digest else { throw Self.invalidPart }
            guard record.size >= S3Limits.minPartBytes || part.number == parts.last?.number else {
                throw S3Error(.entityTooSmall, "Your proposed upload is smaller than the minimum allowed size")
            }
            return record
        }
        try check(size: selected.reduce(0) { $0 + $1.size })
        return selected
    }

    func check(size actual: UInt64) throws(S3Error) {
        guard let size, size != actual else { return }
        throw S3Error(.invalidRequest, "x-amz-mp-object-size is \(size), but the parts have \(actual) bytes")
    }

    /// Whether the object checksum that the client sent matches `value`. The client may omit the part count.
    func matchesChecksum(_ value: String?) -> Bool {
        guard let value, let stated = checksum?.value else { return false }
        return stated == value || stated == value.prefix { $0 != "-" }
    }
}
