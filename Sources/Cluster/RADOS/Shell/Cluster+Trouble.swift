import NIOCore
import Protocol
import Wire

/// What keeps a connection from serving its users.
package struct ClientTrouble: Sendable {
    package var oldest: WaitingRequest?
    /// The errors of requests that have recently failed for the cluster's reasons.
    package var failures: [String] = []
}

extension Cluster {
    /// Ask every few seconds, because the ages of requests are measured from these calls.
    package func trouble() async -> ClientTrouble {
        let state = state
        return (try? await loop.submit { state.value.trouble() }.get()) ?? ClientTrouble()
    }
}

/// The errors of the last seconds that are not the fault of a request.
struct RecentFailures {
    private var lastTimes: [Int32: NIODeadline] = [:]
    private static let duration = TimeAmount.seconds(20)

    mutating func note(_ errno: Int32) {
        if errno == Errno.inputOutput || errno == Errno.noSpace || errno == Errno.timedOut { lastTimes[errno] = .now() }
    }

    var texts: [String] {
        lastTimes.filter { .now() < $0.value + Self.duration }.map { RADOSError.text($0.key) }.sorted()
    }
}
