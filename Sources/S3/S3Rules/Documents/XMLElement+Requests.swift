import S3Wire
import Wire

/// Strict reading of clients' documents: an element that is ignored could change what a rule means.
extension XMLElement {
    /// Parses a client's document. Throws MalformedXML.
    package init(document bytes: Bytes) throws(S3Error) {
        guard let element = XMLElement(parsing: bytes) else { throw .malformed }
        self = element
    }

    /// Parses a new document, in which each element must have what it is for: text, or other elements.
    package init(strictDocument bytes: Bytes) throws(S3Error) {
        try self.init(document: bytes)
        guard let name = misshapen else { return }
        throw S3Error(.malformedXML, "\(name) has text in the place of elements, or the reverse")
    }

    /// The elements below a root that have other elements.
    private static let containers: Set<String> = [
        "AbortIncompleteMultipartUpload", "And", "ApplyServerSideEncryptionByDefault", "BlockedEncryptionTypes",
        "Bucket", "CORSRule", "DefaultRetention",
        "Expiration", "Filter", "Location", "NoncurrentVersionExpiration", "NoncurrentVersionTransition", "Object",
        "Part", "Rule",
        "Tag", "TagSet", "Tags", "Transition",
    ]

    /// The first element in this container whose content a reader would ignore.
    var misshapen: String? {
        guard text.allSatisfy(\.isWhitespace) else { return name }
        for child in children {
            if Self.containers.contains(child.name) {
                if let name = child.misshapen { return name }
            } else if !child.children.isEmpty {
                return child.name
            }
        }
        return nil
    }

    /// Throws unless this is the element `name`, and each child is one of `single`, at most once, or of `repeated`.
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
    package func word(_ name: String) -> String? {
        self[name].map { $0.text.split(whereSeparator: \.isWhitespace).joined(separator: " ") }
    }

    package func number(_ name: String) throws(S3Error) -> Int64? {
        guard let word = word(name) else { return nil }
        guard let number = Int64(word) else { throw S3Error(.malformedXML, "\(name) must be a whole number") }
        return number
    }

    package func flag(_ name: String) throws(S3Error) -> Bool? {
        guard let word = word(name) else { return nil }
        guard let flag = Bool(word.lowercased()) else { throw S3Error(.malformedXML, "\(name) must be true or false") }
        return flag
    }
}
