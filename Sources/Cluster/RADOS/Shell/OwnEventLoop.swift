import NIOCore
import NIOPosix

/// An event loop whose thread ends with this object. So whatever holds the object can still submit work, also after a
/// shutdown. A stopped loop would never complete that work.
final class OwnEventLoop: Sendable {
    private let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    var loop: any EventLoop { group.next() }

    deinit { group.shutdownGracefully { _ in } }
}
