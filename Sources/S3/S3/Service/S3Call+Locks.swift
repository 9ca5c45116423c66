import S3Format
import Wire

/// Retention and legal holds. The object class enforces them.
extension S3Call {
    static let lockedManifestError = S3Error(
        .invalidRequest,
        "Object lock cannot protect the segments of a large object: upload it whole, or in parts through S3")

    private func requireObjectLockEnabled(of bucket: S3Bucket) throws(S3Error) {
        guard bucket.record.hasLock else {
            throw S3Error(.invalidRequest, "Bucket is missing Object Lock Configuration")
        }
    }

    /// The lock that the headers give a new version.
    func requestedLock(_ access: Access, in bucket: S3Bucket) async throws(S3Error) -> ObjectLock {
        let lock = options.lock
        if lock.retention != nil { try await authorize(access.with(.putObjectRetention), in: bucket) }
        if lock.isHeld { try await authorize(access.with(.putObjectLegalHold), in: bucket) }
        if !lock.isEmpty { try requireObjectLockEnabled(of: bucket) }
        return lock
    }

    func lockFields(of object: StoredObject, _ access: Access, in bucket: S3Bucket) -> ResponseFields {
        var fields: ResponseFields = []
        let (lock, tags) = (object.entry.lock, object.details.tags)
        if let retention = lock.retention, isAllowed(access.with(.getObjectRetention), in: bucket, tags: tags) {
            fields.append(("x-amz-object-lock-mode", retention.mode.rawValue))
            fields.append(("x-amz-object-lock-retain-until-date", S3Timestamp(milliseconds: retention.until).text))
        }
        if lock.isHeld, isAllowed(access.with(.getObjectLegalHold), in: bucket, tags: tags) {
            fields.append(("x-amz-object-lock-legal-hold", "ON"))
        }
        return fields
    }

    func showRetention(_ access: Access, in bucket: S3Bucket) async throws(S3Error) -> S3Response {
        try requireObjectLockEnabled(of: bucket)
        guard let retention = try await readAuthorizedObject(access, in: bucket).entry.lock.retention else {
            throw S3Error(
                .noSuchObjectLockConfiguration, "The specified object does not have a ObjectLock configuration")
        }
        return S3Response(
            XMLDocument("Retention") { xml in
                xml.add("Mode", retention.mode.rawValue)
                xml.add("RetainUntilDate", S3Timestamp(milliseconds: retention.until).text)
            })
    }

    func setRetention(_ access: Access, in bucket: S3Bucket) async throws(S3Error) -> S3Response {
        // A policy may depend on the new retention.
        if bucket.settings.policy == nil || !bucket.record.hasLock { try await authorize(access, in: bucket) }
        try requireObjectLockEnabled(of: bucket)
        let document = try await readXMLDocument()
        try document.expect("Retention", ["Mode", "RetainUntilDate"])
        var access = access
        if !document.children.isEmpty {
            guard let mode = document.trimmedText("Mode").flatMap(Retention.Mode.init),
                let date = document.trimmedText("RetainUntilDate")
            else {
                throw .malformed
            }
            access.newRetention = try Retention(mode, until: date, at: store.clock.now())
        }
        return S3Response(200, try await changeObjectLock(access, in: bucket, .retain(access.newRetention)))
    }

    func showLegalHold(_ access: Access, in bucket: S3Bucket) async throws(S3Error) -> S3Response {
        try requireObjectLockEnabled(of: bucket)
        let isHeld = try await readAuthorizedObject(access, in: bucket).entry.lock.isHeld
        return S3Response(XMLDocument("LegalHold") { $0.add("Status", isHeld ? "ON" : "OFF") })
    }

    func setLegalHold(_ access: Access, in bucket: S3Bucket) async throws(S3Error) -> S3Response {
        try requireObjectLockEnabled(of: bucket)
        let document = try await readXMLDocument()
        try document.expect("LegalHold", ["Status"])
        guard let status = document.trimmedText("Status"), ["ON", "OFF"].contains(status) else { throw .malformed }
        let access = status == "ON" ? access : access.with(.liftLegalHold)
        return S3Response(200, try await changeObjectLock(access, in: bucket, .hold(status == "ON")))
    }

    private func changeObjectLock(_ access: Access, in bucket: S3Bucket, _ action: VersionChange.Action)
        async throws(S3Error)
        -> ResponseFields
    {
        try await changeVersion(access, in: bucket) { object throws(S3Error) in
            guard !object.isManifest || action == .retain(nil) || action == .hold(false) else {
                throw Self.lockedManifestError
            }
            return action
        }
    }

    /// Changes a version in place, and returns the header with its ID.
    func changeVersion(
        _ access: Access, in bucket: S3Bucket, _ action: (StoredObject) throws(S3Error) -> VersionChange.Action?
    ) async throws(S3Error) -> ResponseFields {
        while true {
            let object = try await readAuthorizedObject(access, in: bucket)
            guard let action = try action(object) else { return Self.versionFields(of: object.entry, in: bucket) }
            let bypasses = bypassesGovernance(access, in: bucket, of: object)
            if try await store.changeVersion(
                object.entry, of: access.key ?? "", in: bucket, action, bypassesGovernance: bypasses)
            {
                return Self.versionFields(of: object.entry, in: bucket)
            }
        }
    }
}
