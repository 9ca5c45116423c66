/// Every operation, with the permission that it needs, and the query parameters and headers that it supports.
extension S3Operation {
    static let copySource = "x-amz-copy-source"
    private static let conditions = Conditions.headers
    private static let checksums = ChecksumKind.allCases.map(\.field)
    private static let checksumOptions = ["x-amz-checksum-algorithm", "x-amz-checksum-type"]
    private static let body = checksums + checksumOptions + ["x-amz-trailer"]
    private static let clientKey = ClientKey.ownHeaders
    /// s3fs sends a metadata directive with uploads too, whose metadata always replaces the old.
    private static let creation =
        conditions + clientKey + [
            "x-amz-acl", "x-amz-metadata-directive", "x-amz-storage-class", "x-amz-website-redirect-location",
            "x-amz-tagging",
            "x-amz-object-lock-mode", "x-amz-object-lock-retain-until-date", "x-amz-object-lock-legal-hold",
            Encryption.header, Encryption.header + "-aws-kms-key-id",
        ]
    private static let source =
        [copySource, "x-amz-source-expected-bucket-owner"] + conditions.map { "\(copySource)-\($0)" }
        + ClientKey.sourceHeaders
    private static let listing = ["delimiter", "encoding-type", "prefix"]
    private static let version = ["versionId"]

    static let table =
        serviceOperations + bucketOperations + settingOperations + objectOperations + versionOperations
        + uploadOperations

    private static let serviceOperations: [S3Operation] = [
        S3Operation(
            "ListBuckets", .listBuckets, "GET",
            parameters: ["bucket-region", "continuation-token", "max-buckets", "prefix"]),
        S3Operation(
            "CreateBucket", .createBucket, "PUT",
            headers: body + ["x-amz-acl", "x-amz-bucket-object-lock-enabled", "x-amz-object-ownership"]),
        S3Operation("DeleteObjects", .deleteObjects, "POST", "delete", headers: body),
    ]

    private static let bucketOperations: [S3Operation] = [
        S3Operation("HeadBucket", .onBucket(.head, .headBucket), "HEAD"),
        S3Operation("DeleteBucket", .onBucket(.delete, .deleteBucket), "DELETE"),
        S3Operation(
            "ListObjects", .onBucket(.list, .listBucket), "GET",
            parameters: listing + [
                "continuation-token", "fetch-owner", "list-type", "marker", "max-keys", "start-after",
            ]),
        S3Operation(
            "ListObjectVersions", .onBucket(.listVersions, .listBucketVersions), "GET", "versions",
            parameters: listing + ["key-marker", "max-keys", "version-id-marker"]),
        S3Operation(
            "ListMultipartUploads", .onBucket(.listUploads, .listBucketMultipartUploads), "GET", "uploads",
            parameters: listing + ["key-marker", "max-uploads", "upload-id-marker"]),
        S3Operation("GetBucketAcl", .onBucket(.getACL, .getBucketAcl), "GET", "acl"),
        S3Operation("PutBucketAcl", .onBucket(.putACL, .putBucketAcl), "PUT", "acl", headers: body + ["x-amz-acl"]),
        S3Operation("GetBucketVersioning", .onBucket(.getVersioning, .getBucketVersioning), "GET", "versioning"),
        S3Operation(
            "PutBucketVersioning", .onBucket(.putVersioning, .putBucketVersioning), "PUT", "versioning", headers: body),
        S3Operation("GetBucketLocation", .onBucket(.getLocation, .getBucketLocation), "GET", "location"),
        S3Operation(
            "GetBucketPolicyStatus", .onBucket(.getPolicyStatus, .getBucketPolicyStatus), "GET", "policyStatus"),
        fixedSettingOperation("Accelerate", "accelerate", .getAccelerateConfiguration),
        fixedSettingOperation("Logging", "logging", .getBucketLogging),
        fixedSettingOperation("Notification", "notification", .getBucketNotification),
        fixedSettingOperation("Website", "website", .getBucketWebsite),
        fixedSettingOperation("Replication", "replication", .getReplicationConfiguration),
        fixedSettingOperation("RequestPayment", "requestPayment", .getBucketRequestPayment),
        S3Operation("DeleteBucketWebsite", .onBucket(.deleteFixed, .deleteBucketWebsite), "DELETE", "website"),
        S3Operation(
            "DeleteBucketReplication", .onBucket(.deleteFixed, .putReplicationConfiguration), "DELETE", "replication"),
        turningOffOperation("Accelerate", "accelerate", .putAccelerateConfiguration),
        turningOffOperation("Logging", "logging", .putBucketLogging),
        turningOffOperation(
            "Notification", "notification", .putBucketNotification, headers: ["x-amz-skip-destination-validation"]),
        turningOffOperation("RequestPayment", "requestPayment", .putBucketRequestPayment),
    ]

    private static func fixedSettingOperation(_ name: String, _ selector: String, _ action: S3Action) -> S3Operation {
        S3Operation("GetBucket" + name, .onBucket(.getFixed(selector), action), "GET", selector)
    }

    private static func turningOffOperation(
        _ name: String, _ selector: String, _ action: S3Action, headers: [String] = []
    ) -> S3Operation {
        S3Operation(
            "PutBucket" + name, .onBucket(.putFixed(selector), action), "PUT", selector, headers: body + headers)
    }

    private static let settingOperations: [S3Operation] = [
        operations("Policy", .policy, .getBucketPolicy, .putBucketPolicy, .deleteBucketPolicy),
        operations(
            "Lifecycle", .lifecycle, .getLifecycleConfiguration, .putLifecycleConfiguration, .putLifecycleConfiguration),
        operations("Cors", .cors, .getBucketCORS, .putBucketCORS, .putBucketCORS),
        operations("Tagging", .tagging, .getBucketTagging, .putBucketTagging, .putBucketTagging),
        operations(
            "Encryption", .encryption, .getEncryptionConfiguration, .putEncryptionConfiguration,
            .putEncryptionConfiguration),
        operations(
            "PublicAccessBlock", .publicAccessBlock, .getBucketPublicAccessBlock, .putBucketPublicAccessBlock,
            .putBucketPublicAccessBlock),
        operations(
            "OwnershipControls", .ownershipControls, .getBucketOwnershipControls, .putBucketOwnershipControls,
            .putBucketOwnershipControls),
        operations(
            "ObjectLock", .objectLock, .getBucketObjectLockConfiguration, .putBucketObjectLockConfiguration, nil),
    ].flatMap { $0 }

    private static func operations(
        _ name: String, _ setting: BucketSettings.Setting, _ get: S3Action, _ put: S3Action, _ delete: S3Action?
    ) -> [S3Operation] {
        let selector = setting.rawValue
        // Object lock needs no token here.
        let headers = body + (setting == .objectLock ? ["x-amz-bucket-object-lock-token"] : [])
        let (read, write) = (
            S3Operation("GetBucket" + name, .onBucket(.getSetting(setting), get), "GET", selector),
            S3Operation("PutBucket" + name, .onBucket(.putSetting(setting), put), "PUT", selector, headers: headers)
        )
        guard let delete else { return [read, write] }
        return [
            read, write,
            S3Operation("DeleteBucket" + name, .onBucket(.deleteSetting(setting), delete), "DELETE", selector),
        ]
    }

    private static let reading = version + ["partNumber"] + S3Call.storedHeaders.map { "response-\($0)" }
    private static let readHeaders = conditions + clientKey + [Encryption.header]

    private static let objectOperations: [S3Operation] = [
        S3Operation("GetObject", .onObject(.get, .getObject), "GET", parameters: reading, headers: readHeaders),
        S3Operation("HeadObject", .onObject(.get, .getObject), "HEAD", parameters: reading, headers: readHeaders),
        S3Operation("PutObject", .onObject(.put, .putObject), "PUT", headers: body + creation),
        S3Operation(
            "CopyObject", .onObject(.copy, .putObject), "PUT",
            headers: source + creation + ["x-amz-checksum-algorithm", "x-amz-tagging-directive"]),
        S3Operation(
            "DeleteObject", .onObject(.delete, .deleteObject), "DELETE", parameters: version,
            headers: conditions + ["x-amz-if-match-last-modified-time", "x-amz-if-match-size"]),
        S3Operation(
            "GetObjectAttributes", .onObject(.getAttributes, .getObjectAttributes), "GET", "attributes",
            parameters: version,
            headers: readHeaders + ["x-amz-max-parts", "x-amz-object-attributes", "x-amz-part-number-marker"]),
    ]

    private static let versionOperations: [S3Operation] = [
        versionOperation("GetObjectAcl", .getACL, .getObjectAcl, "GET", "acl"),
        versionOperation("PutObjectAcl", .putACL, .putObjectAcl, "PUT", "acl", headers: body + ["x-amz-acl"]),
        versionOperation("GetObjectTagging", .getTags, .getObjectTagging, "GET", "tagging"),
        versionOperation("PutObjectTagging", .putTags, .putObjectTagging, "PUT", "tagging", headers: body),
        versionOperation("DeleteObjectTagging", .deleteTags, .deleteObjectTagging, "DELETE", "tagging"),
        versionOperation("GetObjectRetention", .getRetention, .getObjectRetention, "GET", "retention"),
        versionOperation("PutObjectRetention", .putRetention, .putObjectRetention, "PUT", "retention", headers: body),
        versionOperation("GetObjectLegalHold", .getHold, .getObjectLegalHold, "GET", "legal-hold"),
        versionOperation("PutObjectLegalHold", .putHold, .putObjectLegalHold, "PUT", "legal-hold", headers: body),
    ]

    private static func versionOperation(
        _ name: String, _ operation: OnObject, _ action: S3Action, _ method: String, _ selector: String,
        headers: [String] = []
    ) -> S3Operation {
        S3Operation(name, .onObject(operation, action), method, selector, parameters: version, headers: headers)
    }

    private static let uploadOperations: [S3Operation] = [
        S3Operation(
            "CreateMultipartUpload", .onObject(.beginUpload, .putObject), "POST", "uploads",
            headers: creation + checksumOptions),
        S3Operation(
            "UploadPart", .onObject(.putPart, .putObject), "PUT", "uploadId", parameters: ["partNumber"],
            headers: body + clientKey + [Encryption.header]),
        S3Operation(
            "UploadPartCopy", .onObject(.copyPart, .putObject), "PUT", "uploadId", parameters: ["partNumber"],
            headers: source + clientKey + ["x-amz-copy-source-range"]),
        S3Operation(
            "CompleteMultipartUpload", .onObject(.completeUpload, .putObject), "POST", "uploadId",
            headers: checksums + conditions + checksumOptions + clientKey + ["x-amz-mp-object-size", Encryption.header]),
        S3Operation("AbortMultipartUpload", .onObject(.abortUpload, .abortMultipartUpload), "DELETE", "uploadId"),
        S3Operation(
            "ListParts", .onObject(.listParts, .listMultipartUploadParts), "GET", "uploadId",
            parameters: ["encoding-type", "max-parts", "part-number-marker"], headers: clientKey),
    ]
}
