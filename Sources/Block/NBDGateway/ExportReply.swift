import NBD
import Protocol
import RADOS
import RBD
import Wire

/// The reply to an NBD request, in the form that an image uses.
package enum ExportReply: ImageReply {
    case read(PendingReply)
    case change(PendingReply)
    case waiting(WaitingWrite)
    case status(StatusReply, ImageContext)

    package var isAwaited: Bool {
        switch self {
        case .read(let reply), .change(let reply): reply.isAwaited
        case .waiting(let write): write.isAwaited
        case .status: true
        }
    }

    package func finish(_ outcome: ImageOutcome) {
        switch self {
        case .read(let reply): Self.finish(reply, outcome)
        case .change(let reply):
            if case .failed(let errno) = outcome { reply.fail(Self.failure(errno)) } else { reply.complete() }
        case .waiting(let write): write.finish(outcome)
        case .status(let reply, let context):
            switch outcome {
            case .extents(let extents):
                reply.complete(with: extents.map { StatusExtent(length: $0.length, flags: context.flags($0)) })
            case .failed(let errno): reply.fail(Self.failure(errno))
            case .done, .data, .parts, .zeroes: preconditionFailure("a query ended with \(outcome)")
            }
        }
    }

    private static func finish(_ reply: PendingReply, _ outcome: ImageOutcome) {
        switch outcome {
        case .data(let data): reply.complete(with: data)
        case .parts(let parts):
            reply.complete(
                with: parts.map { part -> ReadPart in
                    switch part {
                    case .data(let data): .data(data)
                    case .zeroes(let count): .zeroes(count)
                    }
                })
        case .zeroes: reply.completeWithZeroes()
        case .failed(let errno): reply.fail(failure(errno))
        case .done, .extents: preconditionFailure("a read ended with \(outcome)")
        }
    }

    /// The NBD error for an errno of the cluster.
    package static func failure(_ errno: Int32) -> IOFailure {
        switch errno {
        case Errno.noSpace, Errno.quota: .noSpace
        case Errno.invalid: .invalid
        case Errno.tryAgain: .outOfMemory
        case Errno.notPermitted: .notPermitted
        case Errno.blocklisted, PathTracker.retryErrno: .shutdown
        default: .inputOutput
        }
    }
}

/// Passes replies on to an export's image. Not generic, so that this path is compiled for NBD's replies.
final class ExportReceiver: ReplyReceiver {
    private let image: ImageSession<ExportReply>

    init(_ image: ImageSession<ExportReply>) { self.image = image }

    func received(_ reply: OperationReply, token: UInt64) { image.received(reply, token: token) }
}
