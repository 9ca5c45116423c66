import Protocol
import RADOS
import Storage
import Wire

/// The host at the other end of a path.
package protocol PathHost: Sendable {
    /// False once the path has ended.
    var isConnected: Bool { get }
    /// True if the host has answered a message that was sent on this path after the call.
    func confirm() async -> Bool
}

/// Performs the steps of a `PathTakeover`.
package struct PathTakeoverShell: Sendable {
    private let store: ImageStore
    private let info: ImageInfo
    private let cookie: UInt64

    /// `store` sends requests as the session's client instance, which is `cookie`.
    package init(_ store: ImageStore, _ info: ImageInfo, cookie: UInt64) {
        (self.store, self.info, self.cookie) = (store, info, cookie)
    }

    /// Makes this the active path. While the cluster is unavailable, it tries for as long as the host is connected.
    package func takeOver(as claimant: Claimant, peers: [String], for host: any PathHost) async -> Takeover.End {
        var takeover = PathTakeover(claimant, cookie: cookie, peers: peers, info.header)
        while host.isConnected {
            do throws(RBDError) { return try await run(&takeover, host) } catch {
                guard [Errno.timedOut, Errno.tryAgain].contains(error.errno) else { return .failed(errno: error.errno) }
            }
            await store.pause(.milliseconds(ImageLimits.retryMilliseconds))
        }
        return .interrupted
    }

    private func run(_ takeover: inout PathTakeover, _ host: any PathHost) async throws(RBDError) -> Takeover.End {
        var step = takeover.begin()
        while true {
            switch step {
            case .request(let steps):
                let (errno, outputs) = try await perform(steps)
                step = takeover.answered(errno: errno, outputs)
            case .listSessions: step = takeover.listed(try await ImageClients(store).openHandles(of: info))
            case .fence(let sessions):
                try await SessionFence(store, hasEnded: takeover.claimant.hasEnded).evict(sessions, of: info)
                step = takeover.proceed()
            case .pause(let milliseconds):
                guard host.isConnected else { return .interrupted }
                await store.pause(.milliseconds(milliseconds))
                step = takeover.proceed()
            case .askHost: step = takeover.hostAnswered(isConfirmed: await host.confirm())
            case .end(let end): return end
            }
        }
    }

    private func perform(_ steps: [ObjectOperation]) async throws(RBDError) -> (errno: Int32, outputs: [Bytes]) {
        do throws(RADOSError) { return (0, try await store.pool.perform(steps, on: info.headerObject)) } catch {
            guard error.isAnswer else { throw RBDError(error, store.displayName(info.name)) }
            return (error.errno, [])
        }
    }
}

/// For a session whose user has a `pathHost`.
extension ImageSession {
    /// The cookie of the session's watch. That of a path never changes.
    package var watchCookie: UInt64 { cookie }
    package var isAttached: Bool { image.tracker.path?.isAttached ?? false }
    package var attachmentOptions: ImageAttachment.Options { image.tracker.path?.options ?? .init() }
    package var isBlocklisted: Bool { image.isShutOut }
    package var isTakingOrOwning: Bool { image.isTakingOrOwning }
    /// The client instance that is known to write for this path's host. Other hosts of a shared image have their own.
    package var knownWriter: UInt64? {
        image.tracker.hasExclusiveLock ? image.knownOwner : image.tracker.path?.activeClient
    }
}
