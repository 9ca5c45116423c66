import Glibc
import Wire

/// A target in a bucket. With versioning, reads use the oldest version of an object and ignore delete markers. So
/// changing a backup requires the permission to delete versions.
struct BucketStore: BackupStore {
    private struct Version {
        var id: String
        var isDeleteMarker: Bool
    }

    private var client: S3Client
    /// Empty, or ends with a slash.
    private let prefix: String
    private(set) var protection: Protection
    /// True if versions can be locked, even without a default retention.
    private var hasObjectLock: Bool

    /// Asks the bucket how it protects objects, because that may have changed since the target was added. Falls back to
    /// the stored settings if the server does not report this.
    init(_ settings: TargetSettings, bucket: String, prefix: String) async throws {
        (client, self.prefix) = (try S3Client(settings, bucket: bucket), prefix)
        (protection, hasObjectLock) = (settings.protection, settings.protection.retentionSeconds != nil)
        // Use fewer retries for the first request, so that an unreachable server is reported quickly.
        let tries = client.tries
        client.tries = 4
        if let versioning = try await readConfiguration("versioning") {
            // A bucket whose versioning is suspended still has its versions.
            protection.isVersioned = versioning["Status"]?.text.isEmpty == false
        }
        client.tries = tries
        guard protection.isVersioned, let lock = try await readConfiguration("object-lock") else { return }
        hasObjectLock = lock["ObjectLockEnabled"]?.text == "Enabled"
        let retention = lock["Rule"]?["DefaultRetention"]
        func number(_ name: String) -> UInt64 { UInt64(retention?[name].flatMap { UInt32($0.text) } ?? 0) }
        let days = number("Days") + 365 * number("Years")
        protection.retentionSeconds = days > 0 ? days * 86_400 : nil
    }

    /// Reads a bucket configuration; nil if it is absent, forbidden or not supported.
    private func readConfiguration(_ name: String) async throws -> XMLElement? {
        let response = try await client.send(.init(query: [(name, "")]))
        if response.isSuccess { return response.document }
        let isUnreported = ["AccessDenied", "ObjectLockConfigurationNotFoundError"].contains(response.code)
        guard isUnreported || response.status == 501 || response.status == 405 else {
            throw client.failure(response, "to show its \(name) configuration")
        }
        return nil
    }

    func read(_ name: String, first count: Int) async throws -> Bytes? {
        var request = S3Client.Request(key: prefix + name, headers: ["range": "bytes=0-\(count - 1)"])
        request.limit = max(request.limit, count)
        if protection.isVersioned {
            guard let oldest = try await listVersions(of: name).last(where: { !$0.isDeleteMarker }) else { return nil }
            request.query = [("versionId", oldest.id)]
        }
        let response = try await client.send(request)
        if response.isSuccess { return response.body[0..<min(count, response.body.count)] }
        // A range request on an empty object fails with status 416.
        if response.status == 416 { return .empty }
        guard Self.isMissing(response) else { throw client.failure(response, "to read \(name)") }
        return nil
    }

    private static func isMissing(_ response: S3Client.Response) -> Bool {
        response.status == 404 && ["NoSuchKey", "NoSuchVersion"].contains(response.code)
    }

    func write(_ bytes: Bytes, as name: String) async throws {
        let response = try await client.send(.init(method: "PUT", key: prefix + name, body: bytes))
        guard response.isSuccess else { throw client.failure(response, "to write \(name)") }
    }

    func createExclusively(_ name: String, with bytes: Bytes) async throws -> Bool {
        let response = try await client.send(
            .init(method: "PUT", key: prefix + name, headers: ["if-none-match": "*"], body: bytes))
        // In a versioned bucket, the oldest version wins, so the write need not be conditional.
        if response.status == 501, try await readConfiguration("versioning")?["Status"]?.text == "Enabled" {
            guard try await listVersions(of: name).isEmpty else { return false }
            try await write(bytes, as: name)
            return true
        }
        guard response.isSuccess || response.status == 412 else {
            throw client.failure(response, "to write \(name) with If-None-Match")
        }
        return response.isSuccess
    }

    func list(_ folder: String) async throws -> [String] {
        let start = prefix + (folder.isEmpty ? "" : folder + "/")
        var names: Set<String> = []
        try await forEachEntry(beginningWith: start) { entry in
            guard entry.name != "DeleteMarker", let key = (entry["Key"] ?? entry["Prefix"])?.text,
                let name = Name(key).dropping(start)?.text.split(atByte: "/").first
            else { return }
            names.insert(name)
        }
        return Array(names)
    }

    /// The versions of an object, newest first.
    private func listVersions(of name: String) async throws -> [Version] {
        var versions: [Version] = []
        try await forEachEntry(beginningWith: prefix + name) { entry in
            guard entry["Key"]?.text == prefix + name, let id = entry["VersionId"]?.text else { return }
            versions.append(Version(id: id, isDeleteMarker: entry.name == "DeleteMarker"))
        }
        return versions
    }

    /// Reads all pages of a listing, and passes each object, version or folder to `body`.
    private func forEachEntry(beginningWith start: String, _ body: (XMLElement) -> Void) async throws {
        let isVersioned = protection.isVersioned
        let markers =
            isVersioned
            ? [("key-marker", "NextKeyMarker"), ("version-id-marker", "NextVersionIdMarker")]
            : [("continuation-token", "NextContinuationToken")]
        let query = [isVersioned ? ("versions", "") : ("list-type", "2"), ("prefix", start), ("delimiter", "/")]
        var position: [(String, String)] = []
        while true {
            let response = try await client.send(.init(query: query + position))
            guard response.isSuccess else { throw client.failure(response, "to list its objects") }
            guard let page = response.document, let isTruncated = page["IsTruncated"]?.text else {
                throw BackupError(errno: EPROTO, "\(client.label) does not answer like an S3 server: check --endpoint")
            }
            for entry in page.children
            where ["Contents", "Version", "DeleteMarker", "CommonPrefixes"].contains(entry.name) { body(entry) }
            guard isTruncated == "true" else { return }
            let next = markers.map { ($0, page[$1]?.text ?? "") }.filter { !$0.1.isEmpty }
            guard !next.isEmpty, !next.elementsEqual(position, by: ==) else {
                throw BackupError(errno: EPROTO, "\(client.label) does not continue a listing of its objects")
            }
            position = next
        }
    }

    func remove(_ name: String) async throws -> Bool {
        // Delete the oldest version last. Otherwise reads would return a newer version.
        let queries = protection.isVersioned ? try await listVersions(of: name).map { [("versionId", $0.id)] } : [[]]
        for query in queries {
            let response = try await client.send(.init(method: "DELETE", key: prefix + name, query: query))
            guard protection.isVersioned || !response.head.contains("x-amz-delete-marker: true") else {
                throw BackupError(
                    errno: EACCES,
                    "\(client.label) keeps old versions, so deleting frees no space: allow its key s3:GetBucketVersioning, "
                        + "s3:ListBucketVersions, s3:GetObjectVersion and s3:DeleteObjectVersion")
            }
            if response.isSuccess || Self.isMissing(response) { continue }
            if hasObjectLock, ["AccessDenied", "InvalidRequest", "ObjectLocked"].contains(response.code) {
                return false
            }
            throw client.failure(response, "to delete \(name)")
        }
        return true
    }

    // Removing and syncing folders are no-ops: a bucket has no folders, and acknowledged writes are already durable.
    func removeFolder(_ folder: String) {}
    func sync(_ folders: [String]) {}
}
