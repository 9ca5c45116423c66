import JSONTree
import S3Format
import SecureTransport
import Wire

/// An ordinary object that is a part of a large object.
struct Segment: Sendable {
    var bucket: Name
    var key: Name
    var size: UInt64
    /// The ETag, without the number of parts.
    var digest: Bytes

    var path: String { "/\(bucket)/\(key)" }

    init(_ bucket: Name, _ key: Name, _ entry: ObjectEntry) {
        (self.bucket, self.key, size, digest) = (bucket, key, entry.presented.size, entry.presented.tag.digest)
    }

    /// Parses the stored manifest of a static large object. It is stored in the JSON format that Swift clients read.
    static func parseSegments(in manifest: Bytes) throws(S3Error) -> [Segment] {
        let segments = JSONValue(parsing: manifest)?.elements.map(Segment.init)
        guard let all = segments?.compactMap({ $0 }), all.count == segments?.count else {
            throw S3Error(.internalError, "The manifest of the object cannot be read")
        }
        return all
    }

    private init?(_ value: JSONValue) {
        let resource = Resource(path: value["name"]?.scalar ?? "", bucketOfHost: nil)
        guard let bucket = resource.bucket, let key = resource.key,
            let size = value["bytes"]?.scalar.flatMap({ UInt64($0) }),
            let digest = value["hash"]?.scalar.flatMap({ Bytes(hexadecimal: $0) })
        else { return nil }
        (self.bucket, self.key, self.size, self.digest) = (bucket, key, size, digest)
    }
}

extension [Segment] {
    /// The combined size and ETag of the segments. The ETag includes a part count, so that S3 clients do not check it
    /// as an MD5.
    func combinedSizeAndETag() throws(S3Error) -> ObjectEntry.Joined {
        let size = reduce(0) { Swift.min($0 + $1.size, S3Limits.maxJoinedBytes + 1) }
        guard size <= S3Limits.maxJoinedBytes else {
            throw S3Error(.entityTooLarge, "A large object has at most \(S3Limits.maxJoinedBytes) bytes")
        }
        let digest = Digest.of(Bytes(map(\.digest.hexadecimal).joined()), .md5)
        return ObjectEntry.Joined(
            size: size, tag: EntityTag(digest, parts: UInt16(Swift.max(1, count))))
    }
}
