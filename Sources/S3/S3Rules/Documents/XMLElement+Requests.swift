import S3Wire
import Wire

/// Strict parsing of the XML documents that clients send. Ignoring an unexpected element could change the meaning of a
/// rule.
extension XMLElement {
    /// Parses a client's document. Throws MalformedXML.
    package init(document bytes: Bytes) throws(S3Error) {
        guard let element = XMLElement(parsing: bytes) else { throw .malformed }
        self = element
    }

    /// Parses a document. Throws if a container element has text, or if a text element has children.
    package init(strictDocument bytes: Bytes) throws(S3Error) {
        try self.init(document: bytes)
        guard let name = malformedElement else { return }
        throw S3Error(.malformedXML, "\(name) has text in the place of elements, or the reverse")
    }

    /// The elements that contain child elements. All others, except the root, contain text.
    private static let containers: Set<String> = [
        "AbortIncompleteMultipartUpload", "And", "ApplyServerSideEncryptionByDefault", "BlockedEncryptionTypes",
        "Bucket", "CORSRule", "DefaultRetention",
        "Expiration", "Filter", "Location", "NoncurrentVersionExpiration", "NoncurrentVersionTransition", "Object",
        "Part", "Rule",
        "Tag", "TagSet", "Tags", "Transition",
    ]

    /// The name of the first element that has text instead of child elements, or the reverse.
    var malformedElement: String? {
        guard text.allSatisfy(\.isWhitespace) else { return name }
        for child in children {
            if Self.containers.contains(child.name) {
                if let name = child.malformedElement { return name }
            } else if !child.children.isEmpty {
                return child.name
            }
        }
        return nil
    }

    /// Checks the element's name and children. A child in `single` may occur once, and one in `repeated` any number of
    /// times. Other children are refused.
    package func expect(_ name: String? = nil, _ single: [String], repeated: [String] = []) throws(S3Error) {
        guard name ?? self.name == self.name else { throw .malformed }
        var seen: Set<String> = []
        for child in children where !repeated.contains(child.name) {
            guard single.contains(child.name), seen.insert(child.name).inserted else {
                throw S3Error(.malformedXML, "\(self.name) cannot have this \(child.name)")
            }
        }
    }

    /// The text of a child, without surrounding white space.
    package func trimmedText(_ name: String) -> String? {
        self[name].map { $0.text.split(whereSeparator: \.isWhitespace).joined(separator: " ") }
    }

    package func number(_ name: String) throws(S3Error) -> Int64? {
        guard let value = trimmedText(name) else { return nil }
        guard let number = Int64(value) else { throw S3Error(.malformedXML, "\(name) must be a whole number") }
        return number
    }

    package func flag(_ name: String) throws(S3Error) -> Bool? {
        guard let value = trimmedText(name) else { return nil }
        guard let flag = Bool(value.lowercased()) else { throw S3Error(.malformedXML, "\(name) must be true or false") }
        return flag
    }
}
