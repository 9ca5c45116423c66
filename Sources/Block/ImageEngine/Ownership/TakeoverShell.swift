import Protocol
import RADOS
import Wire

/// Performs the steps of a `Takeover`.
package struct TakeoverShell: Sendable {
    private let store: ImageStore

    package init(_ store: ImageStore) { self.store = store }

    /// Performs a takeover. Like every request on the image, it is retried while the cluster is unavailable, unless
    /// `isWanted` says that no client is waiting any more. `former` receives the previous owner.
    package func takeOver(
        _ id: String, _ first: Takeover, former: (ImageOwner) -> Void = { _ in },
        isWanted: @escaping @Sendable () -> Bool
    ) async -> Takeover.End {
        var takeover = first
        var step = takeover.begin()
        while true {
            do throws(RADOSError) {
                switch step {
                case .end(let end):
                    if end == .taken, let owner = takeover.previousOwner { former(owner) }
                    return end
                case .request(let steps):
                    let outputs = try await store.pool.perform(steps, on: ImageNaming.header(id))
                    step = takeover.answered(errno: 0, outputs)
                case .blocklist(let clients, let seconds):
                    for client in clients { try await store.pool.blocklist(client, seconds: seconds) }
                    step = takeover.nextStep()
                case .pause(let milliseconds):
                    await store.pause(.milliseconds(milliseconds))
                    step = takeover.nextStep()
                }
            } catch {
                if error.isAnswer, case .request = step {
                    step = takeover.answered(errno: error.errno, [])
                } else if [Errno.timedOut, Errno.tryAgain].contains(error.errno), isWanted() {
                    // The request got no reply. It may have executed, but starting again has the same result.
                    await store.pause(.milliseconds(ImageLimits.retryMilliseconds))
                    takeover = first
                    step = takeover.begin()
                } else {
                    return .failed(errno: error.errno)
                }
            }
        }
    }
}
