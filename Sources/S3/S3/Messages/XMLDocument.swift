import Wire

/// An XML response. It is written directly as bytes, because a listing has about 5000 elements.
struct XMLDocument {
    private var text = Array("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n".utf8)

    private static let namespace = " xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\""

    /// A document with this root element. Error documents have no S3 namespace.
    init(_ name: String, hasNamespace: Bool = true, _ body: (inout XMLDocument) -> Void) {
        add(name, attributes: hasNamespace ? Self.namespace : "", body)
    }

    init(_ name: String, attributes: String, _ body: (inout XMLDocument) -> Void) {
        add(name, attributes: attributes, body)
    }

    private init() { text = [] }

    /// An attribute for a start tag.
    static func attribute(_ name: String, _ value: String) -> String {
        var xml = XMLDocument()
        xml.write(escaping: value)
        return " \(name)=\"\(String(xml.bytes))\""
    }

    /// A document whose root contains only text.
    init(_ name: String, text value: String) {
        add(name, attributes: Self.namespace) { $0.write(escaping: value) }
    }

    init(_ element: XMLElement) { self.init(element.name) { $0.add(contentOf: element) } }

    private mutating func add(contentOf element: XMLElement) {
        if element.children.isEmpty || !element.text.allSatisfy(\.isWhitespace) { write(escaping: element.text) }
        for child in element.children { add(child.name) { $0.add(contentOf: child) } }
    }

    /// Adds an element with children. `attributes` are written verbatim into its start tag.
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

    /// Adds an element unless `value` is nil.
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
            // XML cannot represent most control characters. Clients that expect them request URL-encoded names.
            case ..<0x20: write("&#\(byte);")
            default: text.append(byte)
            }
        }
    }
}
