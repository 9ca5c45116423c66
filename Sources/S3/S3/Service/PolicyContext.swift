import S3Format
import Wire

/// The values of a request for the condition keys of a policy.
struct PolicyContext: Sendable {
    let caller: Caller
    let access: Access
    let options: RequestOptions
    let origin: RequestOrigin
    /// The tags that the object has.
    let tags: [TagSet.Tag]
    let now: S3Timestamp

    /// See `AccessRequest.values`.
    func values(_ key: ConditionKey, tag: String) -> [String] {
        func named(in tags: [TagSet.Tag]) -> [String] { tags.filter { $0.name.lowercased() == tag }.map(\.value) }
        let retention = access.upload?.lock.retention ?? access.newRetention ?? options.lock.retention
        let value: String?
        switch key {
        case .existingTag: return named(in: tags)
        case .requestedTag: return named(in: access.upload?.details.tags ?? access.newTags ?? options.tags ?? [])
        case .currentTime, .epochTime: value = now.text
        case .userName: value = caller.user?.text
        case .principalARN: value = caller.user.map { BucketPolicy.userPrefix + $0.text }
        case .referer: value = origin.referer
        case .userAgent: value = origin.userAgent
        case .secureTransport: value = "\(origin.isSecure)"
        case .tlsVersion: value = origin.tlsVersion
        case .sourceIP: value = origin.address
        case .prefix: value = access.listing?.prefix.text
        case .delimiter: value = access.listing.flatMap { $0.delimiter.isEmpty ? nil : $0.delimiter.text }
        case .maxKeys: value = access.listing?.limit?.description
        case .version: value = access.version?.description
        case .acl: value = options.acl
        case .storageClass: value = options.storageClass
        case .copySource: value = options.source?.description
        case .metadataDirective: value = options.source == nil ? nil : options.metadataDirective?.rawValue
        case .createsObject: value = access.action == .putObject ? "\(!options.isUploadStep)" : nil
        case .ifMatch: value = access.ifMatch ?? options.ifMatch
        case .ifNoneMatch: value = options.ifNoneMatch
        case .encryption: value = algorithm(options.encryption, usesMasterKey: true)
        case .clientEncryption: value = algorithm(options.clientKey?.algorithm, usesMasterKey: false)
        case .retentionMode: value = retention?.mode.rawValue
        case .retainUntil: value = retention.map { S3Timestamp(milliseconds: $0.until).text }
        case .retentionDays: value = retention.map { "\(days(until: $0.until))" }
        }
        return value.map { [$0] } ?? []
    }

    /// The encryption algorithm that a policy sees. For a part it is that of the upload, whatever the request says.
    private func algorithm(_ stated: String?, usesMasterKey: Bool) -> String? {
        guard let upload = access.upload else { return stated }
        return upload.details.key.map { $0.masterKey != nil } == usesMasterKey ? Encryption.algorithm : nil
    }

    /// The days from now until `time`, rounded up.
    private func days(until time: UInt64) -> UInt64 {
        (time - min(time, now.milliseconds) + LifecycleRule.day - 1) / LifecycleRule.day
    }
}
