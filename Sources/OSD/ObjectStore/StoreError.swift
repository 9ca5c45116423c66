import Glibc
import Storage

/// Why the store rejected a request or failed: a code for programs, and a one-line message with the cause and the
/// remedy.
public struct StoreError: Error, Hashable, CustomStringConvertible {
    /// What kind of failure it is.
    public enum Code: Hashable, Sendable {
        /// The object does not exist.
        case notFound
        /// What was to be created exists already.
        case exists
        /// A block of the object does not match its checksum or cannot be read; another copy must serve.
        case corrupt(ObjectID, block: UInt64)
        /// The disk failed or the journal is damaged. The store has stopped permanently.
        case failed
        /// Another process uses the directory.
        case inUse
        /// The directory or file is not a store, or its format never finished.
        case foreign
        case otherCluster
        case otherOSD
        case newerFormat
        case olderFormat
        case permission
        case readOnly
        case noSpace
        /// The file system or the kernel cannot do what the store needs.
        case unsupported
        /// A transaction that is too large for a record.
        case tooLarge
    }

    public let code: Code
    /// A one-line message.
    public let description: String

    public init(_ code: Code, _ description: String) {
        self.code = code
        self.description = description
    }

    static func corrupt(_ object: ObjectID, block: UInt64, _ reason: String) -> StoreError {
        StoreError(.corrupt(object, block: block), "object \(object), block \(block): \(reason)")
    }

    /// The exit status that goes with the failure.
    public var status: Int32 {
        switch code {
        case .notFound: ENOENT
        case .exists: EEXIST
        case .corrupt, .failed: EIO
        case .inUse: EBUSY
        case .foreign, .otherCluster, .otherOSD, .newerFormat, .olderFormat: EINVAL
        case .permission: EACCES
        case .readOnly: EROFS
        case .noSpace: ENOSPC
        case .unsupported: EOPNOTSUPP
        case .tooLarge: EFBIG
        }
    }
}
