import S3Format
import Wire

/// The parameters of a listing, including the encoding of names.
struct ListRequest {
    var listing = ListingQuery()
    /// The page size that the client requested. Pages are shorter while memory is scarce.
    let limit: Int
    private(set) var isEncoded = false
    private let buffer: MemoryBudget.Lease

    init(_ options: RequestOptions.Listing, _ address: Address, within memory: MemoryBudget) throws(S3Error) {
        (listing.prefix, listing.delimiter) = (options.prefix, options.delimiter)
        limit = min(options.limit ?? .max, S3Limits.maxKeysPerRequest)
        buffer = memory.buffer(upTo: limit * S3Limits.bytesPerListedKey)
        listing.limit = min(limit, buffer.size / S3Limits.bytesPerListedKey)
        if let text = address["encoding-type"], !text.isEmpty {
            guard text.lowercased() == "url" else {
                throw S3Error(.invalidArgument, "Invalid Encoding Method specified in Request")
            }
            isEncoded = true
        }
    }

    func encodedName(_ name: Name) -> String {
        isEncoded ? PercentCoding.encode(name.text, keepsSlashes: true) : name.text
    }

    /// Adds the request parameters that all API versions echo.
    func addParameters(_ xml: inout XMLDocument, _ bucket: S3Bucket, isTruncated: Bool, isVersion1: Bool = false) {
        xml.add("Name", bucket.name.text)
        // In version 1, clients do not decode the prefix.
        xml.add("Prefix", isVersion1 ? PercentCoding.encodeForXML(listing.prefix.text) : encodedName(listing.prefix))
        if !listing.delimiter.isEmpty { xml.add("Delimiter", encodedName(listing.delimiter)) }
        xml.add("MaxKeys", limit)
        if isEncoded { xml.add("EncodingType", "url") }
        xml.add("IsTruncated", isTruncated)
    }

    /// Adds the elements that describe an object or a version.
    func addObjectElements(_ name: Name, _ entry: ObjectEntry, _ owner: Owner?, in xml: inout XMLDocument) {
        xml.add("Key", encodedName(name))
        xml.add("LastModified", S3Timestamp(milliseconds: entry.modified).inWholeSeconds.text)
        if !entry.isMarker {
            xml.add("ETag", "\"\(entry.joined?.tag ?? entry.tag)\"")
            xml.add("Size", entry.joined?.size ?? entry.size)
            xml.add("StorageClass", "STANDARD")
        }
        if let owner { xml.add(owner) }
    }

    func add(prefix: Name, to xml: inout XMLDocument) {
        xml.add("CommonPrefixes") { $0.add("Prefix", encodedName(prefix)) }
    }

    /// Adds the objects, and then the common prefixes.
    func addItems(_ xml: inout XMLDocument, _ page: ListingPage, _ owner: Owner?) {
        for case .object(let name, let entry) in page.items {
            xml.add("Contents") { addObjectElements(name, entry, owner, in: &$0) }
        }
        for case .prefix(let name) in page.items { add(prefix: name, to: &xml) }
    }
}
