/// The property of a request that a policy condition tests. The raw value is the key's name in lower case. If that name
/// ends with a slash, policies append a tag name to it.
package enum ConditionKey: String, Sendable {
    case currentTime = "aws:currenttime"
    case epochTime = "aws:epochtime"
    case principalARN = "aws:principalarn"
    case referer = "aws:referer"
    case secureTransport = "aws:securetransport"
    case sourceIP = "aws:sourceip"
    case userAgent = "aws:useragent"
    case userName = "aws:username"
    case acl = "s3:x-amz-acl"
    case clientEncryption = "s3:x-amz-server-side-encryption-customer-algorithm"
    case copySource = "s3:x-amz-copy-source"
    case createsObject = "s3:objectcreationoperation"
    case delimiter = "s3:delimiter"
    case encryption = "s3:x-amz-server-side-encryption"
    case existingTag = "s3:existingobjecttag/"
    case ifMatch = "s3:if-match"
    case ifNoneMatch = "s3:if-none-match"
    case maxKeys = "s3:max-keys"
    case metadataDirective = "s3:x-amz-metadata-directive"
    case prefix = "s3:prefix"
    case requestedTag = "s3:requestobjecttag/"
    case retainUntil = "s3:object-lock-retain-until-date"
    case retentionDays = "s3:object-lock-remaining-retention-days"
    case retentionMode = "s3:object-lock-mode"
    case storageClass = "s3:x-amz-storage-class"
    case tlsVersion = "s3:tlsversion"
    case version = "s3:versionid"

    enum ValueType { case text, number, date, flag, address }

    var type: ValueType {
        switch self {
        case .currentTime, .epochTime, .retainUntil: .date
        case .maxKeys, .retentionDays, .tlsVersion: .number
        case .secureTransport, .createsObject: .flag
        case .sourceIP: .address
        default: .text
        }
    }

    var takesTagName: Bool { self == .existingTag || self == .requestedTag }

    /// True if policies need `ClusterFeature.morePolicyConditions` to use this key.
    var isExtended: Bool {
        [
            .createsObject, .epochTime, .principalARN, .ifMatch, .ifNoneMatch, .retainUntil, .retentionDays,
            .retentionMode, .tlsVersion,
        ]
        .contains(self)
    }

    /// Whether requests for the action can have a value for this key.
    func occurs(in action: S3Action) -> Bool {
        switch self {
        case .prefix, .delimiter, .maxKeys: action.isListing
        case .existingTag: action.isOnObject
        case .version: action.isOnObject && action.forVersion == action && action != .putObject
        case .clientEncryption: action.isOnObject && !action.rawValue.hasPrefix("delete")
        case .copySource, .createsObject, .encryption, .metadataDirective, .requestedTag, .retainUntil, .retentionDays,
            .retentionMode, .storageClass:
            action.rawValue.hasPrefix("putObject") || action == .bypassGovernanceRetention
        default: true
        }
    }
}
