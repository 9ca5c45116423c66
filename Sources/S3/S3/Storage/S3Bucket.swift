import S3Format
import Wire

/// The stored settings of a bucket, not parsed.
typealias BucketDocuments = [BucketSettings.Setting: Bytes]

/// A bucket's record and settings, as they were read from the cluster.
struct S3Bucket: Sendable {
    var name: Name
    var record: BucketRecord
    var settings: BucketSettings

    /// Whether the bucket has ever had a setting.
    var isConfigured: Bool { record.changes > 0 }

    /// Whether a request that was authorized for `old` may go on in this bucket of the same name.
    func canReplace(_ old: S3Bucket) -> Bool {
        record.owner == old.record.owner && !isConfigured && !old.isConfigured
    }

    /// Swift's rule for names: any text that XML can represent, without a slash. S3 clients can use such a bucket with
    /// path-style requests.
    static func isValidContainerName(_ name: Name) -> Bool {
        (1...S3FormatLimits.bucketName).contains(name.utf8.count)
            && name.text.unicodeScalars.allSatisfy { $0.value >= 0x20 && $0.value | 1 != 0xffff && $0 != "/" }
    }

    /// A valid name has letters, digits, hyphens and dots, and does not look like an IP address.
    static func isValidBucketName(_ name: Name) -> Bool {
        let bytes = Array(name.utf8)
        guard S3Limits.bucketNameLengths.contains(bytes.count), let first = bytes.first, let last = bytes.last else {
            return false
        }
        func isAlphanumeric(_ byte: UInt8) -> Bool {
            (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte)
                || (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte)
        }
        guard isAlphanumeric(first), isAlphanumeric(last),
            bytes.allSatisfy({ isAlphanumeric($0) || "-.".utf8.contains($0) })
        else {
            return false
        }
        let labels = name.text.split(separator: ".", omittingEmptySubsequences: false)
        guard labels.allSatisfy({ !$0.isEmpty && $0.first != "-" && $0.last != "-" }) else { return false }
        return !(labels.count == 4 && labels.allSatisfy { UInt8($0) != nil })
    }
}
