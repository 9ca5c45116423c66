/// The query parameters that Swift's requests may have. Any other one could be meant to change what a request does.
enum SwiftQuery {
    private static let common: Set<String> = [
        "filename", "format", "inline", "temp_url_expires", "temp_url_prefix", "temp_url_sig",
    ]
    /// By method, with their values if those matter. `swift copy` and others ask for links themselves, and there are none.
    private static let ofObjects: [String: Set<String>] = [
        "GET": ["multipart-manifest=get", "symlink=get"], "HEAD": ["multipart-manifest=get", "symlink=get"],
        "PUT": ["multipart-manifest=put", "multipart-manifest=get", "symlink=get"],
        "COPY": ["multipart-manifest=get", "symlink=get"], "POST": ["symlink=get"],
        "DELETE": ["multipart-manifest=delete", "symlink=get"],
    ]
    /// A read may have other parameters than these, because links use them to bypass caches.
    private static let selectors: Set<String> = [
        "extract-archive", "part-number", "partNumber", "symlink", "version-id", "versionId", "versions",
    ]
    /// Switches for modes that are not implemented. A request may only turn them off.
    private static let unsupportedSwitches: Set<String> = ["async", "heartbeat"]

    static func check(_ query: Address, of method: String, on resource: Resource) throws(S3Error) {
        for (word, value) in query.query where !common.contains(word) {
            if unsupportedSwitches.contains(word), !SwiftListing.isTrue(value) { continue }
            let isKnown =
                resource.key != nil
                ? ofObjects[method]?.isDisjoint(with: [word, "\(word)=\(value)"]) == false
                : word == "bulk-delete" && ["POST", "DELETE"].contains(method)
            guard isKnown || ["GET", "HEAD"].contains(method) && !selectors.contains(word) else {
                throw .notImplemented("\(method) with ?\(word)")
            }
        }
    }
}
