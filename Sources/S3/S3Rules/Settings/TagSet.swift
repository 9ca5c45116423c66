import S3Format
import S3Wire
import Wire

/// The tags of an object or a bucket.
package enum TagSet {
    package typealias Tag = ObjectDetails.Field

    /// The maximum number of tags of an object and of a bucket.
    package static let (maxPerObject, maxPerBucket) = (10, 50)
    /// The maximum number of characters of a tag's key and value.
    private static let (keyLength, valueLength) = (128, 256)

    /// Parses a `Tagging` document.
    package static func parseTags(in document: XMLElement, atMost limit: Int) throws(S3Error) -> [Tag] {
        try document.expect("Tagging", ["TagSet"])
        guard let set = document["TagSet"] else { throw .malformed }
        try set.expect(nil, [], repeated: ["Tag"])
        return try validateTags(try set.children.map(parseTag), atMost: limit)
    }

    /// Parses the header `x-amz-tagging`, which has the format of a URL query string.
    package static func parseTags(inHeader text: String) throws(S3Error) -> [Tag] {
        let tags = try text.split(separator: "&").map { item throws(S3Error) in
            let tokens = item.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard let name = PercentCoding.decode(tokens[0], plusIsSpace: true),
                let value = PercentCoding.decode(tokens.count > 1 ? tokens[1] : "", plusIsSpace: true)
            else { throw S3Error(.invalidArgument, "x-amz-tagging must be percent-encoded UTF-8, as in a=1&b=2") }
            return Tag(name, value)
        }
        return try validateTags(tags, atMost: maxPerObject)
    }

    package static func header(of tags: [Tag]) -> String {
        tags.map { PercentCoding.encode($0.name) + "=" + PercentCoding.encode($0.value) }.joined(separator: "&")
    }

    package static func document(of tags: [Tag]) -> XMLElement {
        let list = tags.map {
            XMLElement("Tag", children: [XMLElement("Key", $0.name), XMLElement("Value", $0.value)])
        }
        return XMLElement("Tagging", children: [XMLElement("TagSet", children: list)])
    }

    static func parseTag(_ element: XMLElement) throws(S3Error) -> Tag {
        try element.expect("Tag", ["Key", "Value"])
        guard let key = element["Key"] else { throw .malformed }
        return Tag(key.text, element["Value"]?.text ?? "")
    }

    private static func validateTags(_ tags: [Tag], atMost limit: Int) throws(S3Error) -> [Tag] {
        guard tags.count <= limit else { throw S3Error(.invalidTag, "There can be at most \(limit) tags") }
        guard Set(tags.map { Name($0.name) }).count == tags.count else {
            throw S3Error(.invalidTag, "Cannot provide multiple Tags with the same key")
        }
        for tag in tags {
            guard (1...keyLength).contains(tag.name.unicodeScalars.count),
                tag.value.unicodeScalars.count <= valueLength,
                (tag.name + tag.value).unicodeScalars.allSatisfy({ $0.value >= 0x20 && $0.value | 1 != 0xffff })
            else {
                throw S3Error(
                    .invalidTag,
                    "A tag has a key of 1 to \(keyLength) characters and a value of up to \(valueLength), in one line")
            }
        }
        return tags.sorted { Name($0.name) < Name($1.name) }
    }
}
