import NIOCore
import Protocol
import RADOS
import Wire

/// The shell of a session's `ParentReader`. Confined to the session's loop; `@unchecked Sendable` relies on that.
final class CachedLayers: ParentReaderHost, ReplyReceiver, @unchecked Sendable {
    private(set) var reader: ParentReader!
    private var channels: [PoolChannel] = []
    private let layers: [ImageLayer]
    private let connection: RADOSPool
    private let receiver: any ReplyReceiver
    private let clock: () -> UInt64
    private let hasValidWatch: (_ now: UInt64) -> Bool

    /// Keeps the session until it is closed and released. Replies go to `receiver`.
    init<Reply>(of session: ImageSession<Reply>, cache: ParentCache, receiver: any ReplyReceiver) {
        let opened = session.backing
        (layers, connection, self.receiver) = (opened.info.layers, opened.connection, receiver)
        clock = { session.now }
        hasValidWatch = { session.image.hasValidWatch(at: $0) }
        channels = opened.ancestorPools.map { $0.channel(for: self) }
        reader = ParentReader(layers, cache: cache, host: self)
        reader.start()
    }

    func close() {
        for channel in channels { channel.close() }
        reader.close()
    }

    /// Returns false if no read was in flight.
    func cancelReads() -> Bool { channels.count { $0.cancel { _ in true } } > 0 }

    var now: UInt64 { clock() }

    /// A takeover does not wait for a session whose watch has expired. That session must not read blocks of the parent
    /// that the new owner has overwritten.
    func mayUseCache(for layer: Int, now: UInt64) -> Bool { channels[layer].isUsable && hasValidWatch(now) }

    func checkStability(of layer: Int) {
        Task {
            let isStable = await isStable(layers[layer].link)
            connection.loop.execute { self.reader.checkEnded(of: layer, isStable: isStable) }
        }
    }

    private func isStable(_ parent: ImageParent) async -> Bool {
        // Below this level, no setting could turn the cache off.
        guard await connection.level.supports(.parentCache),
            await ParentStability(ImageStore(pool: connection)).isStable(parent)
        else { return false }
        return await connection.hasNewestMap()
    }

    func send(_ read: ParentReader.Read, as number: UInt64) {
        let scope = SnapshotScope(snap: layers[read.layer].snap)
        channels[read.layer].submit([read.step], on: read.object, scope: scope, token: number)
    }

    func scheduleResumption(of read: ParentReader.Read) { connection.loop.execute { self.reader.resume(read) } }

    func received(_ reply: OperationReply, token: UInt64) { reader.received(reply, to: token) }

    func deliver(_ reply: OperationReply, token: UInt64) { receiver.received(reply, token: token) }
}
