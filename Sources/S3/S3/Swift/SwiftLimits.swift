import JSONTree
import S3Format

/// The limits that only Swift has.
enum SwiftLimits {
    static let tokenSeconds: Int64 = 86_400
    /// The maximum number of names in a listing, and in a bulk delete.
    static let namesPerRequest = 10_000

    /// The answer to `/info`.
    static let info: JSONValue = {
        func number(_ value: some BinaryInteger) -> JSONValue { .number(Int64(value)) }
        func list(_ tokens: String...) -> JSONValue { .list(tokens.map(JSONValue.text)) }
        let core: [String: JSONValue] = [
            "max_file_size": number(S3Limits.maxPutBytes), "max_object_name_length": number(S3Limits.maxKeyBytes),
            "max_container_name_length": number(S3FormatLimits.bucketName),
            "max_meta_overall_size": number(S3Limits.maxMetadataBytes),
            "account_listing_limit": number(namesPerRequest), "container_listing_limit": number(namesPerRequest),
            "policies": .list([.object(["name": .text(policy), "default": .flag(true)])]),
        ]
        return .object([
            "swift": .object(core), "dlo": .object([:]), "tempauth": .object(["account_acls": .flag(false)]),
            "bulk_delete": .object(["max_deletes_per_request": number(namesPerRequest)]),
            "slo": .object([
                "max_manifest_segments": number(S3Limits.maxSegments),
                "max_manifest_size": number(S3Limits.maxDocumentBytes),
                "min_segment_size": number(1),
            ]),
            "tempurl": .object([
                "methods": list("GET", "HEAD", "PUT", "POST", "DELETE"), "allowed_digests": list("sha1", "sha256"),
            ]),
        ])
    }()

    /// The only storage policy.
    static let policy = "default"
}
