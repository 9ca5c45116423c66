import Wire

extension XMLElement {
    /// Parses a client's document. Throws MalformedXML.
    package init(document bytes: Bytes) throws(S3Error) {
        guard let element = XMLElement(parsing: bytes) else {
            throw S3Error(.malformedXML, "The XML you provided was not well-formed or did not validate")
        }
        self = element
    }
}
