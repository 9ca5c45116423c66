import Protocol
import RADOS
import Wire

/// Why an operation on an image failed: the errno, which is the command's exit status, and a one-line message that
/// names the item, the limit and what to do.
public struct RBDError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The positive errno: 2 no such image, 16 in use, 17 exists, 22 bad argument.
    public let errno: Int32
    /// A one-line message.
    public let description: String

    /// A failure with `errno` and a one-line message.
    public init(errno: Int32, _ description: String) {
        self.errno = errno
        self.description = description
    }

    /// A failure of the cluster during an operation on an image.
    package init(_ error: RADOSError, _ image: String) {
        self.init(errno: error.errno, "image '\(image)': \(error.description)")
    }

    package static func invalid(_ text: String) -> RBDError { RBDError(errno: Errno.invalid, text) }

    package static func notFound(_ image: String) -> RBDError {
        RBDError(errno: Errno.noEntry, "image '\(image)' does not exist")
    }

    static func incomplete(_ image: String) -> RBDError {
        RBDError(
            errno: Errno.noEntry,
            "image '\(image)' was not completely created or removed: create it again, remove it, or end its move with 'rbd move-in --finish'"
        )
    }

    static func unreadable(_ subject: String, of image: String, _ error: any Error) -> RBDError {
        RBDError(errno: Errno.inputOutput, "image '\(image)': \(subject) cannot be read: \(error)")
    }

    package static func exists(_ image: String) -> RBDError {
        RBDError(errno: Errno.exists, "image '\(image)' already exists: choose another name or remove it first")
    }

    package static func contended(_ image: String) -> RBDError {
        RBDError(errno: Errno.busy, "image '\(image)' is being changed by someone else: try again")
    }

    /// The name of an image or a snapshot has passed to another one.
    package static func replaced(_ name: String) -> RBDError {
        RBDError(errno: Errno.busy, "'\(name)' was renamed, moved or replaced meanwhile: check the name, and try again")
    }
}
