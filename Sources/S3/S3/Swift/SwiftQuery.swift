/// Checks the query parameters of a Swift request. Unknown ones are refused, because ignoring one could change the
/// request's meaning.
enum SwiftQuery {
    private static let common: Set<String> = [
        "filename", "format", "inline", "temp_url_expires", "temp_url_prefix", "temp_url_sig",
    ]
    /// The parameters of object requests by method, with their values. Clients send `symlink=get` routinely; it is
    /// harmless, because there are no symlinks.
    private static let objectParameters: [String: Set<String>] = [
        "GET": ["multipart-manifest=get", "symlink=get"], "HEAD": ["multipart-manifest=get", "symlink=get"],
        "PUT": ["multipart-manifest=put", "multipart-manifest=get", "symlink=get"],
        "COPY": ["multipart-manifest=get", "symlink=get"], "POST": ["symlink=get"],
        "DELETE": ["multipart-manifest=delete", "symlink=get"],
    ]
    /// Parameters that select an unimplemented kind of read. Reads ignore other unknown parameters, which links use to
    /// bypass caches.
    private static let selectors: Set<String> = [
        "extract-archive", "part-number", "partNumber", "symlink", "version-id", "versionId", "versions",
    ]
    /// Switches for modes that are not implemented. A request may only turn them off.
    private static let unsupportedSwitches: Set<String> = ["async", "heartbeat"]

    static func check(_ query: Address, of method: String, on resource: Resource) throws(S3Error) {
        for (parameter, value) in query.query where !common.contains(parameter) {
            if unsupportedSwitches.contains(parameter), !SwiftListing.isTrue(value) { continue }
            let isKnown =
                resource.key != nil
                ? objectParameters[method]?.isDisjoint(with: [parameter, "\(parameter)=\(value)"]) == false
                : parameter == "bulk-delete" && ["POST", "DELETE"].contains(method)
            guard isKnown || ["GET", "HEAD"].contains(method) && !selectors.contains(parameter) else {
                throw .notImplemented("\(method) with ?\(parameter)")
            }
        }
    }
}
