import Wire

/// A document for a client. It is written as bytes: that of a list has some 5000 elements.
struct XMLDocument {
    private var text = Array("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n".utf8)

    private static let namespace = " xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\""

    /// A document of one element, in the namespace of S3, which errors do not have.
    init(_ name: String, hasNamespace: Bool = true, _ body: (inout XMLDocument) -> Void) {
        add(name, attributes: hasNamespace ? Self.namespace : "", body)
    }

    /// A document that is a text.
    init(_ name: String, text value: String) {
        add(name, attributes: Self.namespace) { $0.write(escaping: value) }
    }

    /// An element with others in it. `attributes` stand in its first tag as they are.
    mutating func add(_ name: String, attributes: String = "", _ body: (inout XMLDocument) -> Void) {
        write("<")
        write(name)
        write(attributes)
        write(">")
        body(&self)
        write("</")
        write(name)
        write(">")
    }

    /// An element with text.
    mutating func add(_ name: String, _ value: String) { add(name) { $0.write(escaping: value) } }
    mutating func add(_ name: String, _ value: some BinaryInteger) { add(name) { $0.write(String(value)) } }
    mutating func add(_ name: String, _ value: Bool) { add(name) { $0.write(value ? "true" : "false") } }

    /// An element that is there only with a value.
    mutating func add(_ name: String, ifAny value: String?) { if let value { add(name, value) } }

    var bytes: Bytes { Bytes(text) }

    private mutating func write(_ part: String) { text.append(contentsOf: part.utf8) }

    private mutating func write(escaping value: String) {
        for byte in value.utf8 {
            switch byte {
            case UInt8(ascii: "&"): write("&amp;")
            case UInt8(ascii: "<"): write("&lt;")
            case UInt8(ascii: ">"): write("&gt;")
            case UInt8(ascii: "\""): write("&quot;")
            // XML has no way to write most of these. Clients that expect them ask for names as addresses have them.
            case ..<0x20: write("&#\(byte);")
            default: text.append(byte)
            }
        }
    }
}
