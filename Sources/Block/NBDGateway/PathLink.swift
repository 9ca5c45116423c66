import NBD
import NIOCore
import RBD
import Synchronization

/// Lets a path's takeover reach the host through its controller. Apart from the members of `PathHost`, it is confined
/// to the image's event loop; `@unchecked Sendable` relies on that.
final class PathLink: PathHost, @unchecked Sendable {
    private(set) var controller: (any PathController)?
    /// Called before the host is asked for its confirmation.
    private var willAsk: () -> Void = {}
    /// Called when the host has confirmed.
    var onConfirmation: () -> Void = {}
    /// Set while there is a controller.
    private let loop = Mutex<(any EventLoop)?>(nil)
    /// The confirmation that the host owes. There is none without a controller.
    private var pending: (answer: EventLoopPromise<Bool>, timer: Scheduled<Void>)?

    private static let timeoutSeconds: Int64 = 20

    func connect(to controller: any PathController, on loop: any EventLoop, willAsk: @escaping () -> Void) {
        assert(self.controller == nil, "a path has two controllers")
        (self.controller, self.willAsk) = (controller, willAsk)
        self.loop.withLock { $0 = loop }
    }

    /// The controller has ended.
    func close() {
        (controller, willAsk, onConfirmation) = (nil, {}, {})
        loop.withLock { $0 = nil }
        finish(isConfirmed: false)
    }

    var isConnected: Bool { loop.withLock { $0 != nil } }

    func checkInvariants() {
        assert(isConnected == (controller != nil) && (pending == nil || isConnected), "a takeover waits for no host")
    }

    func confirm() async -> Bool {
        guard let loop = loop.withLock({ $0 }) else { return false }
        return (try? await loop.flatSubmit { self.ask(on: loop) }.get()) ?? false
    }

    private func ask(on loop: any EventLoop) -> EventLoopFuture<Bool> {
        guard let controller else { return loop.makeSucceededFuture(false) }
        // A takeover of a migration's source may still be waiting.
        finish(isConfirmed: false)
        let answer = loop.makePromise(of: Bool.self)
        let timer = loop.scheduleTask(in: .seconds(Self.timeoutSeconds)) {
            self.controller?.disconnect(because: "its host has not answered an event for \(Self.timeoutSeconds) s")
            self.close()
        }
        pending = (answer, timer)
        willAsk()
        controller.requestConfirmation { [weak self] in self?.finish(isConfirmed: true) }
        return answer.futureResult
    }

    private func finish(isConfirmed: Bool) {
        guard let (answer, timer) = pending.take() else { return }
        timer.cancel()
        if isConfirmed { onConfirmation() }
        answer.succeed(isConfirmed)
    }
}
