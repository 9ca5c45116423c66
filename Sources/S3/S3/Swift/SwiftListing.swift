import JSONTree
import Wire

/// The parameters of a listing of containers or objects, and its three formats.
struct SwiftListing {
    enum Item {
        case named(Name, [(name: String, value: JSONValue)])
        case directory(Name)
    }

    enum Format {
        case text, json, xml

        init(_ request: S3Request, _ query: Address) {
            let wanted = (query["format"] ?? request.fields["accept"]?.prefix { $0 != "," }.description ?? "")
                .lowercased()
            self = wanted.contains("json") ? .json : wanted.contains("xml") ? .xml : .text
        }
    }

    private(set) var listing = ListingQuery()
    let limit: Int
    private let requestedLimit: Int?
    let format: Format
    private let end: Name
    /// With `path`, only the objects directly in a directory are listed.
    let hidesDirectories: Bool

    init(_ request: S3Request, _ query: Address) throws(S3Error) {
        requestedLimit = try query.numericParameter("limit")
        limit = requestedLimit ?? SwiftLimits.namesPerRequest
        guard limit <= SwiftLimits.namesPerRequest else {
            throw S3Error(.preconditionFailed, "Maximum limit is \(SwiftLimits.namesPerRequest)")
        }
        guard !Self.isTrue(query["reverse"]) else { throw .notImplemented("?reverse") }
        (format, end, hidesDirectories) = (
            Format(request, query), try query.keyParameter("end_marker"), query.has("path")
        )
        (listing.prefix, listing.delimiter) = (try query.keyParameter("prefix"), try query.keyParameter("delimiter"))
        listing.after = Bytes(try query.keyParameter("marker").text)
        guard hidesDirectories else { return }
        let path = try query.keyParameter("path").text
        (listing.prefix, listing.delimiter) = (Name(path.isEmpty || path.hasSuffix("/") ? path : path + "/"), "/")
        listing.after = max(listing.after, Bytes(listing.prefix.text))
    }

    var options: RequestOptions.Listing {
        .init(prefix: listing.prefix, delimiter: listing.delimiter, limit: requestedLimit)
    }

    static func isTrue(_ text: String?) -> Bool { ["true", "1", "yes", "on", "t", "y"].contains(text?.lowercased()) }

    func isBeforeEnd(_ name: Name) -> Bool { end.isEmpty || name < end }

    /// `root` and `element` name the elements in XML.
    func response(_ items: [Item], root: String, named name: String, element: String) -> S3Response {
        switch format {
        case .text:
            let lines = items.map { item in
                switch item {
                case .named(let name, _), .directory(let name): name.text + "\n"
                }
            }
            return S3Response(text: lines.joined(), status: items.isEmpty ? 204 : 200)
        case .json:
            let values = items.map { item -> JSONValue in
                switch item {
                case .named(let name, let members): .object(Dictionary(members + [("name", .text(name.text))]) { $1 })
                case .directory(let name): .object(["subdir": .text(name.text)])
                }
            }
            return S3Response(json: .list(values))
        case .xml:
            let document = XMLDocument(root, attributes: XMLDocument.attribute("name", name)) { xml in
                for item in items {
                    switch item {
                    case .named(let name, let members):
                        xml.add(element) { xml in
                            xml.add("name", name.text)
                            for (name, value) in members { xml.add(name, ifAny: value.scalar) }
                        }
                    case .directory(let name):
                        xml.add("subdir", attributes: XMLDocument.attribute("name", name.text)) {
                            $0.add("name", name.text)
                        }
                    }
                }
            }
            return S3Response(document)
        }
    }
}
