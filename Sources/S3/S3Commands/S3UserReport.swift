import CommandSupport
import Reports
import S3
import S3Format
import Wire

/// An access key, in the output of `nacre s3 user create`.
struct S3KeyReport: Report, Hashable, Sendable {
    var user: Name
    var accessKey: String
    var secretKey: String
    /// The scope of a restricted key.
    var bucket: Name?
    var prefix: Name?
    var allow: [String]?

    init(_ user: Name, _ key: S3Users.User.Key) {
        (self.user, accessKey, secretKey) = (user, key.access, key.secret)
        (bucket, prefix, allow) = (key.scope?.bucket, key.scope?.prefix, key.scope?.rightNames)
    }

    /// What a restricted key may do.
    var scope: String? {
        allow.map { rights in
            rights.joined(separator: ",") + " in " + (bucket.map { "bucket \($0)" } ?? "all buckets")
                + (prefix?.isEmpty == false ? " under '\(prefix ?? "")'" : "")
        }
    }
}

/// A user, in the output of `nacre s3 user info`.
struct S3UserReport: Report, Hashable, Sendable {
    var user: Name
    var displayName: String
    var keys: [S3KeyReport]
    var buckets: [Name]
    /// The limits; 0 for none.
    var maxObjects: UInt64
    var maxSize: UInt64
    var usage: [S3BucketReport]
    var tempUrlKeys: [URLKey]
    /// The buckets with a policy or an ACL.
    var sharedBuckets: [Name]

    /// A key of Swift's temporary URLs.
    struct URLKey: Codable, Hashable {
        var bucket: Name?
        var key: String
    }

    var text: String {
        let keys = keys.map {
            "access key    \($0.accessKey)\nsecret key    \($0.secretKey)\n"
                + ($0.scope.map { "  may only    \($0)\n" } ?? "")
        }
        var text = "user          \(user)\ndisplay name  \(displayName)\n" + keys.joined()
        for each in tempUrlKeys {
            text += "temp URL key  \(Text.clean(each.key)) for \(each.bucket.map { "bucket \($0)" } ?? "all buckets")\n"
        }
        if !sharedBuckets.isEmpty { text += "policy or ACL \(sharedBuckets.map(\.text).joined(separator: " "))\n" }
        if maxObjects > 0 { text += "max objects   \(maxObjects)\n" }
        if maxSize > 0 { text += "max size      \(TextFormat.bytes(maxSize))\n" }
        text += "buckets       \(buckets.map(\.text).joined(separator: " "))\n"
        return text + usage.map(\.line).joined()
    }
}

/// The usage of a bucket.
struct S3BucketReport: Report, Hashable, Sendable {
    var bucket: Name
    var objects: UInt64
    var size: UInt64
    var uploads: UInt64
    var uploadSize: UInt64
    /// Bytes that were replaced or removed, and whose space is not free yet.
    var replacedSize: UInt64
    /// Older versions and delete markers.
    var versions: UInt64
    var versionSize: UInt64

    init(_ usage: BucketUsage) {
        (bucket, objects, size, uploads) = (usage.bucket, usage.objects, usage.bytes, usage.uploads)
        (uploadSize, replacedSize) = (usage.uploadBytes, usage.replacedBytes)
        (versions, versionSize) = (usage.versions, usage.versionBytes)
    }

    var line: String {
        var text = "\(bucket): \(objects) objects, \(TextFormat.bytes(size))"
        if versions > 0 { text += "; \(versions) older versions and markers, \(TextFormat.bytes(versionSize))" }
        if uploads > 0 { text += "; \(uploads) open uploads, \(TextFormat.bytes(uploadSize))" }
        if replacedSize > 0 { text += "; \(TextFormat.bytes(replacedSize)) replaced or removed" }
        return text + "\n"
    }
}

/// A bucket, in the output of `nacre s3 bucket info`.
struct S3BucketInfo: Report, Hashable, Sendable {
    var owner: Name
    var versioning: String
    var objectLock: Bool
    var dataPool: Name
    /// The names of the settings that it has.
    var settings: [String]
    var usage: S3BucketReport
    var acl: String?
    var policy: String?

    var text: String {
        """
        owner        \(owner)
        versioning   \(versioning)\(objectLock ? ", with object lock" : "")
        data pool    \(dataPool)
        settings     \(settings.joined(separator: " "))
        \(usage.line)
        """ + (acl.map { "acl          \($0)\n" } ?? "") + (policy.map { "policy       \(Text.clean($0))\n" } ?? "")
    }
}

/// Example commands that configure clients with a key. A restricted key gets only those that it may run.
enum S3ClientExamples {
    static func text(_ key: S3KeyReport, _ endpoint: String) -> String {
        func may(_ rights: KeyScope.Right...) -> Bool { rights.allSatisfy { key.allow?.contains($0.rawValue) ?? true } }
        let (bucket, prefix) = (key.bucket?.text ?? "backups", key.prefix?.text ?? "")
        let (path, aws) = ("\(bucket)/\(prefix)", "aws --endpoint-url \(endpoint) s3")
        let file = shellQuoted("s3://\(path)FILE")
        var commands = ["export AWS_ACCESS_KEY_ID='\(key.accessKey)' AWS_SECRET_ACCESS_KEY='\(key.secretKey)'"]
        if key.allow == nil {
            commands.append("\(aws) mb s3://\(bucket)")
        } else {
            if may(.list) { commands.append("\(aws) ls \(shellQuoted("s3://\(path)"))") }
            if may(.write) { commands.append("\(aws) cp FILE \(file)") }
            if may(.read) { commands.append("\(aws) cp \(file) FILE") }
            if may(.delete) { commands.append("\(aws) rm \(file)") }
        }
        if may(.read, .list, .write) {
            commands.append("restic -r \(shellQuoted("s3:\(endpoint)/\(path)restic")) init")
        }
        var rclone = [
            "rclone config create nacre s3 provider=Other endpoint=\(endpoint) access_key_id='\(key.accessKey)' "
                + "secret_access_key='\(key.secretKey)'"
        ]
        // rclone lists whole directories. It takes a path without a final slash for an object first.
        let directory = prefix.isEmpty ? bucket : prefix.hasSuffix("/") ? path : path + "DIRECTORY/"
        if may(.list) { rclone.append("rclone ls \(shellQuoted("nacre:\(directory)"))") }
        return """
            access key  \(key.accessKey)
            secret key  \(key.secretKey)\(key.scope.map { "\nmay only    \($0)" } ?? "")

            For aws-cli and restic:

            \(commands.map { "    \($0)\n" }.joined())
            For rclone:

            \(rclone.map { "    \($0)\n" }.joined())
            """
    }

    /// Quotes text as one shell argument.
    private static func shellQuoted(_ text: String) -> String {
        if text.allSatisfy({ $0.isLetter || $0.isNumber || "-_./:".contains($0) }) { return text }
        return "'" + text.unicodeScalars.map { $0 == "'" ? #"'\''"# : String($0) }.joined() + "'"
    }
}
