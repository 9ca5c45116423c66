import NBD
import NIOCore
import RBD
import Wire

/// An image as one NVMe controller uses it. It has a session of its own, which decides when the controller may write
/// (`PathTakeover`). This type tells the controller of the session's state. Confined to the image's event loop.
package final class ImagePath: ExportPath, InvariantChecking, @unchecked Sendable {
    /// Readable from any thread.
    package let controllerID: UInt16
    /// True while the host should send its requests here. A preferred path is always optimized.
    private var isOptimized: Bool
    /// The writer when the path was opened as the preferred one. It stays preferred until its host has another.
    private var writerWhilePreferred: UInt64??
    package private(set) var size: UInt64
    private let export: ImageExport
    private let link: PathLink
    private let hostID: UniqueID
    private var isAttached: Bool

    /// Call this on the image's event loop.
    init(_ export: ImageExport, _ link: PathLink, controllerID: UInt16, hostID: UniqueID, isPreferred: Bool) {
        (isOptimized, writerWhilePreferred) = (isPreferred, isPreferred ? .some(export.image.knownWriter) : nil)
        (self.export, self.link, self.controllerID, self.hostID) = (export, link, controllerID, hostID)
        (size, isAttached) = (export.size, export.image.isAttached)
        export.image.onStateChange = { [weak self] in self?.update() }
        Invariants.register(self)
    }

    package func checkInvariants() {
        assert(isOptimized || writerWhilePreferred == nil, "the preferred path is not optimized")
        link.checkInvariants()
    }

    package var state: PathState {
        export.image.isUnfitToServe ? .inaccessible : isOptimized ? .optimized : .nonOptimized
    }
    /// The name of its image, from any thread.
    package var spec: ImageSpec { export.spec }

    package func attach(_ controller: any PathController) {
        // The host reads the state before it confirms, and should then send its other writes here too.
        link.connect(to: controller, on: export.image.loop) { [weak self] in
            self?.isOptimized = true
            self?.writerWhilePreferred = nil
        }
        link.onConfirmation = { [weak export] in export?.pathTookOver() }
        export.image.loop.execute { self.update() }
    }

    private func update() {
        let image = export.image
        isAttached = image.isAttached
        if image.attachmentOptions.waitsForSpace { export.waitForSpace() }
        if !image.attachmentOptions.admits(host: hostID) {
            link.controller?.disconnect(because: "its attachment was bound to another host id than \(hostID)")
        }
        // The host connects again, and gets a new session if it is still admitted.
        if image.isBlocklisted { link.controller?.disconnect(because: "its session was blocklisted") }
        // Reads of a removed snapshot must fail, and not wait for a new connection.
        if image.isRemoved, image.snapshot == nil { link.controller?.disconnect(because: "its image is gone") }
        if size != image.size {
            size = image.size
            link.controller?.sizeDidChange()
        }
        if image.knownWriter != nil, writerWhilePreferred != image.knownWriter { writerWhilePreferred = nil }
        if isOptimized, writerWhilePreferred == nil, !image.isTakingOrOwning {
            isOptimized = false
            link.controller?.stateDidChange()
        }
    }

    /// Call this once, when all operations have completed.
    package func close() async { await export.close() }

    // MARK: The export

    package var loop: (any EventLoop)? { export.loop }
    package var description: ExportDescription { export.description }

    package func read(offset: UInt64, length: Int, reply: PendingReply) {
        guard isAttached else { return reply.fail(.notPermitted) }
        export.read(offset: offset, length: length, reply: reply)
    }

    package func write(offset: UInt64, data: Bytes, fua: Bool, reply: PendingReply) {
        export.write(offset: offset, data: data, fua: fua, reply: reply)
    }

    package func flush(reply: PendingReply) { export.flush(reply: reply) }

    package func trim(offset: UInt64, length: UInt64, fua: Bool, reply: PendingReply) {
        export.trim(offset: offset, length: length, fua: fua, reply: reply)
    }

    package func writeZeroes(offset: UInt64, length: UInt64, options: ZeroOptions, reply: PendingReply) {
        export.writeZeroes(offset: offset, length: length, options: options, reply: reply)
    }

    package func status(of context: ExportContext, offset: UInt64, length: UInt64, isOne: Bool, reply: StatusReply) {
        export.status(of: context, offset: offset, length: length, isOne: isOne, reply: reply)
    }

    package func joined(by client: ExportClient) { export.joined(by: client) }

    package func left(by client: ExportClient) {
        link.close()
        export.left(by: client)
    }

    package func connectionLost(_ connection: ConnectionID, hasAsked: Bool) {
        link.close()
        export.connectionLost(connection, hasAsked: hasAsked)
    }
}
