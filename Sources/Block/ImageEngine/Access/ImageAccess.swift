import Glibc
import Protocol
import Synchronization
import Wire

/// An operation for `ImageAccess.begin`.
public enum ImageOperation: Sendable {
    /// See `Image.read`.
    case read(offset: UInt64, length: Int)
    /// See `Image.write`.
    case write(offset: UInt64, data: Bytes)
    /// See `Image.discard`.
    case discard(offset: UInt64, length: UInt64)
    /// See `Image.ask`.
    case ask(ImageQuery, offset: UInt64, length: UInt64)
}

/// An open image with an async interface. Several operations may be in flight.
public protocol ImageAccess: Sendable {
    /// The name of the image in messages.
    var label: String { get }
    /// The size in bytes of the image when it was opened, or of the open snapshot.
    var size: UInt64 { get }
    /// The mapping of image offsets to objects.
    var layout: ImageLayout { get }
    /// Starts an operation. Operations on the same object are done in the order of these calls.
    func begin(_ operation: ImageOperation) -> PendingOutcome
}

/// The outcome of an operation that was started on an image. One caller can wait for it.
public final class PendingOutcome: ImageReply, Sendable {
    private enum State {
        case open
        case awaited(CheckedContinuation<ImageOutcome, Never>)
        case finished(ImageOutcome)
    }
    private let state = Mutex(State.open)

    /// An outcome that is not known yet.
    public init() {}

    /// Sets the outcome.
    public func finish(_ outcome: ImageOutcome) {
        let waiter = state.withLock { state -> CheckedContinuation<ImageOutcome, Never>? in
            defer { state = .finished(outcome) }
            if case .awaited(let waiter) = state { return waiter }
            return nil
        }
        waiter?.resume(returning: outcome)
    }

    /// Waits for the outcome. Only one caller may do this.
    public var outcome: ImageOutcome {
        get async {
            await withCheckedContinuation { waiter in
                let outcome = state.withLock { state -> ImageOutcome? in
                    if case .finished(let outcome) = state { return outcome }
                    state = .awaited(waiter)
                    return nil
                }
                if let outcome { waiter.resume(returning: outcome) }
            }
        }
    }
}

extension ImageAccess {
    /// The object size in bytes.
    public var objectSize: UInt64 { layout.objectSize }

    /// Turns a failed outcome into an error with a readable message.
    package func failure(_ errno: Int32, _ what: String) -> RBDError {
        let reason =
            switch errno {
            case Errno.noEntry: "it was removed or rolled back meanwhile"
            case Errno.readOnly: "it is not the primary of its mirror"
            case Errno.stale: "the snapshot was removed meanwhile"
            case Errno.invalid: "its size has changed: repeat the command"
            case Errno.noSpace: "no space left: its pool is full, or it was shrunk meanwhile"
            default: String(cString: strerror(errno))
            }
        return RBDError(errno: errno, "image '\(label)': \(what): \(reason)")
    }
}
