import S3Format
import SecureTransport
import Wire

/// Requests about the settings of a bucket.
extension S3Call {
    /// Changes a bucket's settings. Throws if the change would grant more public access than the owner or the
    /// administrator allows.
    func configure(
        _ bucket: S3Bucket, _ edit: (inout BucketRecord, inout BucketDocuments) throws(S3Error) -> Void
    ) async throws(S3Error) {
        let allowsAnonymous = await store.allowsAnonymous
        try await store.catalog.configure(
            bucket, check: { old, new throws(S3Error) in try Self.checkPublicAccess(old, new, allowsAnonymous) }, edit)
    }

    static func checkPublicAccess(_ old: BucketSettings?, _ new: BucketSettings, _ allowsAnonymous: Bool)
        throws(S3Error)
    {
        let byACL = new.acl != nil && new.acl != old?.acl
        let byPolicy = new.policy?.isPublic == true && new.documents[.policy] != old?.documents[.policy]
        guard !(byACL && new.publicAccessBlock.blocksPublicACLs),
            !(byPolicy && new.publicAccessBlock.blocksPublicPolicy)
        else {
            throw S3Error(.accessDenied, "The bucket's public access block forbids this")
        }
        guard allowsAnonymous || !byPolicy && (!byACL || new.acl == .authenticatedRead) else {
            throw S3Error(
                .accessDenied,
                "Public buckets are off: an administrator can run `nacre config set global s3_anonymous_access true`")
        }
    }

    /// The extra response headers for a setting. Terraform keeps polling until the lifecycle response has this header.
    private static func fields(of setting: BucketSettings.Setting) -> ResponseFields {
        setting == .lifecycle ? [("x-amz-transition-default-minimum-object-size", "all_storage_classes_128K")] : []
    }

    func show(_ setting: BucketSettings.Setting, of bucket: S3Bucket) throws(S3Error) -> S3Response {
        if let document = bucket.settings.documents[setting] {
            return S3Response(
                200, [("Content-Type", setting == .policy ? "application/json" : "application/xml")], .bytes(document)
            ).adding(Self.fields(of: setting))
        }
        if setting == .objectLock, bucket.record.hasLock {
            return S3Response(XMLDocument("ObjectLockConfiguration") { $0.add("ObjectLockEnabled", "Enabled") })
        }
        let codes: [BucketSettings.Setting: S3Error.Code] = [
            .policy: .noSuchBucketPolicy, .lifecycle: .noSuchLifecycleConfiguration, .cors: .noSuchCORSConfiguration,
            .tagging: .noSuchTagSet, .encryption: .serverSideEncryptionConfigurationNotFound,
            .publicAccessBlock: .noSuchPublicAccessBlockConfiguration, .ownershipControls: .ownershipControlsNotFound,
        ]
        throw S3Error(
            codes[setting] ?? .objectLockConfigurationNotFound, "The bucket has no \(setting.rawValue) configuration")
    }

    func set(_ setting: BucketSettings.Setting, of bucket: S3Bucket) async throws(S3Error) -> S3Response {
        var document = try await body.document(within: store.memory)
        if setting != .policy {
            var element = try XMLElement(strictDocument: document)
            for index in element.children.indices
            where setting == .lifecycle && element.children[index]["ID"]?.text ?? "" == "" {
                element.children[index].children.removeAll { $0.name == "ID" }
                element.children[index].children.insert(XMLElement("ID", Bytes.unguessable(8).hexadecimal), at: 0)
            }
            if setting == .encryption { element = try await storableEncryption(element, of: bucket) }
            document = XMLDocument(element).bytes
        }
        let settings = try BucketSettings([setting: document], of: bucket.name)
        if let fault = try await store.userDirectory.faults(of: settings).first {
            throw S3Error(.malformedPolicy, fault)
        }
        if settings.policy?.usesExtendedConditions == true { try await store.index.require(.morePolicyConditions) }
        if settings.encrypts { _ = try await store.masterKeys.verifiedNewestKey() }
        try await configure(bucket) { record, documents throws(S3Error) in
            documents[setting] = document
            guard setting == .objectLock else { return }
            guard record.versioning == .enabled else {
                throw S3Error(.invalidBucketState, "Object lock needs a bucket whose versioning is enabled")
            }
            record.hasLock = true
        }
        return S3Response([.policy, .tagging].contains(setting) ? 204 : 200, Self.fields(of: setting))
    }

    /// Earlier releases cannot read `BlockedEncryptionTypes`. Below its level, it is left out if it blocks nothing.
    private func storableEncryption(_ document: XMLElement, of bucket: S3Bucket) async throws(S3Error) -> XMLElement {
        let settings = try BucketSettings([.encryption: XMLDocument(document).bytes], of: bucket.name)
        guard document["Rule"]?["BlockedEncryptionTypes"] != nil else { return document }
        do { try await store.index.require(.blockedEncryptionTypes) } catch {
            guard settings.encrypts, !settings.blocksClientKeys else { throw error }
            var document = document
            document.children[0].children.removeAll { $0.name == "BlockedEncryptionTypes" }
            return document
        }
        return document
    }

    func showPolicyStatus(of bucket: S3Bucket) throws(S3Error) -> S3Response {
        let settings = bucket.settings
        guard settings.policy != nil || settings.acl != nil else { return try show(.policy, of: bucket) }
        return S3Response(
            XMLDocument("PolicyStatus") { $0.add("IsPublic", settings.acl != nil || settings.policy?.isPublic == true) }
        )
    }

    func showVersioning(of bucket: S3Bucket) -> S3Response {
        let status: [BucketRecord.Versioning: String] = [.enabled: "Enabled", .suspended: "Suspended"]
        return S3Response(
            XMLDocument("VersioningConfiguration") { $0.add("Status", ifAny: status[bucket.record.versioning]) })
    }

    func setVersioning(of bucket: S3Bucket) async throws(S3Error) -> S3Response {
        let document = try await readXMLDocument()
        try document.expect("VersioningConfiguration", ["Status", "MfaDelete", "MFADelete"])
        guard document.trimmedText("MfaDelete") ?? document.trimmedText("MFADelete") ?? "Disabled" == "Disabled" else {
            throw .notImplemented("MfaDelete")
        }
        guard let status = document.trimmedText("Status") else { return S3Response() }
        guard ["Enabled", "Suspended"].contains(status) else { throw .malformed }
        try await configure(bucket) { record, _ throws(S3Error) in
            record.versioning = status == "Enabled" ? .enabled : .suspended
            guard record.versioning == .enabled || !record.hasLock else {
                throw S3Error(.invalidBucketState, "A bucket with object lock cannot suspend versioning")
            }
        }
        return S3Response()
    }

    /// Accepts a change of an unimplemented setting if it turns the setting off.
    func turnOffUnimplementedSetting(_ selector: String) async throws(S3Error) -> S3Response {
        let allowed: [String: (root: String, values: [String: String])] = [
            "accelerate": ("AccelerateConfiguration", ["Status": "Suspended"]),
            "logging": ("BucketLoggingStatus", [:]), "notification": ("NotificationConfiguration", [:]),
            "requestPayment": ("RequestPaymentConfiguration", ["Payer": "BucketOwner"]),
        ]
        guard let (root, values) = allowed[selector] else {
            preconditionFailure("S3Operation lists the setting \(selector), which has no document")
        }
        let document = try XMLElement(document: try await body.document(within: store.memory))
        guard document.name == root, document.text.allSatisfy(\.isWhitespace) else { throw .malformed }
        guard document.children.allSatisfy({ values[$0.name] == $0.text.filter { !$0.isWhitespace } }) else {
            throw .notImplemented("PUT with ?\(selector)")
        }
        return S3Response()
    }

    /// Responds to a read of an unimplemented setting as if it were not configured.
    func showUnimplementedSetting(_ selector: String) throws(S3Error) -> S3Response {
        func document(_ name: String, _ body: (inout XMLDocument) -> Void = { _ in }) -> S3Response {
            S3Response(XMLDocument(name, body))
        }
        switch selector {
        case "requestPayment": return document("RequestPaymentConfiguration") { $0.add("Payer", "BucketOwner") }
        case "logging": return document("BucketLoggingStatus")
        case "notification": return document("NotificationConfiguration")
        case "accelerate": return document("AccelerateConfiguration")
        case "website":
            throw S3Error(.noSuchWebsiteConfiguration, "The specified bucket does not have a website configuration")
        case "replication":
            throw S3Error(.replicationConfigurationNotFound, "The replication configuration was not found")
        default: preconditionFailure("S3Operation lists the setting \(selector), which has no answer")
        }
    }
}
