import S3Format
import Wire

/// A request whose caller is known.
struct S3Call: Sendable {
    typealias Bucket = S3Store.Bucket

    let store: S3Store
    let request: S3Request
    let address: Address
    let origin: RequestOrigin
    let caller: Caller
    let body: RequestBody

    func answer(_ operation: S3Operation, on resource: Resource) async throws(S3Error) -> S3Response {
        let name = resource.bucket ?? ""
        switch operation.kind {
        case .listBuckets: return try await listBuckets()
        case .createBucket: return try await createBucket(name)
        case .deleteObjects: return try await deleteSeveral(in: try await bucket(name))
        case .onBucket(let operation, let action):
            let prefix = action.isListing ? try address.key("prefix") : nil
            return try await answer(operation, in: try await bucket(name, for: Access(action, prefix: prefix)))
        case .onObject(let operation, let action):
            let (key, version) = (resource.key ?? "", try Self.version(address["versionId"]))
            var access = Access(action, key, version)
            // These have their tags or their encryption elsewhere, and are checked once that is known.
            if [.putTags, .putPart, .copyPart, .completeUpload].contains(operation) {
                return try await answer(operation, access, in: try await bucket(name))
            }
            if let tags = request.fields["x-amz-tagging"] { access.newTags = try TagSet.tags(inHeader: tags) }
            return try await answer(operation, access, in: try await bucket(name, for: access))
        }
    }

    private func answer(_ operation: S3Operation.OnBucket, in bucket: Bucket) async throws(S3Error) -> S3Response {
        switch operation {
        case .head: return try await head(bucket)
        case .delete:
            try await store.remove(bucket)
            return S3Response(204)
        case .list: return try await list(bucket)
        case .listVersions: return try await listVersions(of: bucket)
        case .listUploads: return try await listUploads(of: bucket)
        case .getACL: return try await showACL(of: bucket)
        case .putACL: return try await setACL(of: bucket)
        case .getVersioning: return showVersioning(of: bucket)
        case .putVersioning: return try await setVersioning(of: bucket)
        case .getLocation: return S3Response(XMLDocument("LocationConstraint", text: bucket.record.location))
        case .getPolicyStatus: return try showPolicyStatus(of: bucket)
        case .getSetting(let setting): return try show(setting, of: bucket)
        case .putSetting(let setting): return try await set(setting, of: bucket)
        case .deleteSetting(let setting):
            try await store.configure(bucket) { $1[setting] = nil }
            return S3Response(204)
        case .getFixed(let word): return try fixedSetting(word)
        case .deleteFixed: return S3Response(204)
        }
    }

    private func answer(
        _ operation: S3Operation.OnObject, _ access: Access, in bucket: Bucket
    ) async throws(S3Error) -> S3Response {
        let key = access.key ?? ""
        switch operation {
        case .get: return try await get(access, in: bucket)
        case .put: return try await put(key, in: bucket)
        case .copy: return try await copy(to: key, in: bucket)
        case .delete: return try await delete(access, in: bucket)
        case .getAttributes: return try await showAttributes(access, in: bucket)
        case .getACL:
            _ = try await object(access, in: bucket)
            return try await showACL(of: bucket)
        case .putACL: return try await confirmACL(access, in: bucket)
        case .getTags: return try await showTags(access, in: bucket)
        case .putTags: return try await setTags(access, in: bucket)
        case .deleteTags: return S3Response(204, try await replaceTags([], access, in: bucket))
        case .getRetention: return try await showRetention(access, in: bucket)
        case .putRetention: return try await setRetention(access, in: bucket)
        case .getHold: return try await showHold(access, in: bucket)
        case .putHold: return try await setHold(access, in: bucket)
        case .beginUpload: return try await beginUpload(key, in: bucket)
        case .putPart: return try await putPart(key, in: bucket)
        case .copyPart: return try await copyPart(key, in: bucket)
        case .completeUpload: return try await completeUpload(key, in: bucket)
        case .abortUpload: return try await abortUpload(key, in: bucket)
        case .listParts: return try await listParts(of: key, in: bucket)
        }
    }

    static let noSuchVersion = S3Error(.noSuchVersion, "The specified version does not exist.")

    /// The version that a client names; nil for none.
    static func version(_ text: String?) throws(S3Error) -> VersionID? {
        guard let text, !text.isEmpty else { return nil }
        guard let version = VersionID(text) else { throw noSuchVersion }
        return version
    }

    func document() async throws(S3Error) -> XMLElement {
        try XMLElement(document: try await body.document(within: store.memory))
    }
}
