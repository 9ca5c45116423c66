import S3Format
import Wire

/// An authenticated S3 request, and the operations that handle it.
struct S3Call: Sendable {
    let store: S3Store
    let request: S3Request
    let address: Address
    let options: RequestOptions
    let origin: RequestOrigin
    let caller: Caller
    let body: RequestBody

    func handle(_ operation: S3Operation, on resource: Resource) async throws(S3Error) -> S3Response {
        let name = resource.bucket ?? ""
        switch operation.kind {
        case .listBuckets: return try await listBuckets()
        case .createBucket: return try await createBucket(name)
        case .deleteObjects: return try await deleteObjects(in: try await lookUpBucket(name))
        case .onBucket(let operation, let action):
            let listing = action.isListing ? options.listing : nil
            return try await handle(operation, in: try await lookUpBucket(name, for: Access(action, listing: listing)))
        case .onObject(let operation, let action):
            let access = Access(action, resource.key ?? "", options.version)
            // rclone checks whether the key's prefix, without its slash, is an object. It needs 404 here, not 403.
            if request.method == "HEAD", let scope = caller.scope, scope.includes(name),
                scope.prefix == Name("\(resource.key ?? "")/")
            {
                throw .noSuchKey
            }
            // These operations are authorized later, once their document or upload has been read.
            if [.putTags, .putRetention, .putPart, .copyPart, .completeUpload].contains(operation) {
                return try await handle(operation, access, in: try await lookUpBucket(name))
            }
            return try await handle(operation, access, in: try await lookUpBucket(name, for: access))
        }
    }

    private func handle(_ operation: S3Operation.OnBucket, in bucket: S3Bucket) async throws(S3Error) -> S3Response {
        switch operation {
        case .head: return try await headBucket(bucket)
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
            try await store.catalog.configure(bucket) { $1[setting] = nil }
            return S3Response(204)
        case .getFixed(let selector): return try showUnimplementedSetting(selector)
        case .putFixed(let selector): return try await turnOffUnimplementedSetting(selector)
        case .deleteFixed: return S3Response(204)
        }
    }

    private func handle(
        _ operation: S3Operation.OnObject, _ access: Access, in bucket: S3Bucket
    ) async throws(S3Error) -> S3Response {
        let key = access.key ?? ""
        switch operation {
        case .get: return try await get(access, in: bucket)
        case .put: return try await put(key, in: bucket)
        case .copy: return try await copy(to: key, in: bucket)
        case .delete: return try await delete(access, in: bucket)
        case .getAttributes: return try await showAttributes(access, in: bucket)
        case .getACL:
            _ = try await readAuthorizedObject(access, in: bucket)
            return try await showACL(of: bucket)
        case .putACL: return try await setObjectACL(access, in: bucket)
        case .getTags: return try await showTags(access, in: bucket)
        case .putTags: return try await setTags(access, in: bucket)
        case .deleteTags: return S3Response(204, try await replaceTags([], access, in: bucket))
        case .getRetention: return try await showRetention(access, in: bucket)
        case .putRetention: return try await setRetention(access, in: bucket)
        case .getHold: return try await showLegalHold(access, in: bucket)
        case .putHold: return try await setLegalHold(access, in: bucket)
        case .beginUpload: return try await beginUpload(key, in: bucket)
        case .putPart: return try await putPart(key, in: bucket)
        case .copyPart: return try await copyPart(key, in: bucket)
        case .completeUpload: return try await completeUpload(key, in: bucket)
        case .abortUpload: return try await abortUpload(key, in: bucket)
        case .listParts: return try await listParts(of: key, in: bucket)
        }
    }

    static let noSuchVersion = S3Error(.noSuchVersion, "The specified version does not exist.")

    func readXMLDocument() async throws(S3Error) -> XMLElement {
        try XMLElement(strictDocument: try await body.document(within: store.memory))
    }
}
