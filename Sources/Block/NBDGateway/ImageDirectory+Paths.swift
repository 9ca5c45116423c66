import NBD
import NIOCore
import Protocol
import RADOS
import RBD
import Wire

extension ImageDirectory {
    /// Paths leave this many of the header's watches to commands. Read-only paths leave as many again to writers.
    private static let reservedWatches = 16

    /// Opens an image, or a snapshot of it, for a new NVMe controller. The image must still have this id. A preferred path
    /// begins as the optimized one, unless another path writes.
    package func openPath(
        to spec: ImageSpec, id: String, attachment: UInt64, hostID: UniqueID, for peer: String,
        isPreferred: Bool = false
    ) async throws(OpenFailure) -> ImagePath {
        guard !gateway.isStopping else { throw OpenFailure(.shutdown, "the server is stopping") }
        do {
            let found = try await FoundImage(
                "\(id)@@attachment=\(attachment)", at: spec, in: cluster, defaultPool: defaultPool, ExportPolicy())
            guard found.info.id == id, found.snapshot?.id == found.info.header.attachments[attachment]?.snapshot else {
                throw FoundImage.renameInProgressError(spec)
            }
            for _ in 0..<ImageLimits.attempts {
                if let path = try await openPath(to: found, attachment, hostID, for: peer, isPreferred) { return path }
            }
            throw OpenFailure(.unavailable, "'\(spec)' has no free controller id: try again")
        } catch {
            // A rename or a rollback may be in progress, and a host removes its disk after a final refusal. The lookup
            // of its next attempt decides.
            throw OpenFailure(.unavailable, Self.failure(error).description)
        }
    }

    /// Nil if the controller id is in use.
    private func openPath(
        to found: FoundImage, _ attachment: UInt64, _ hostID: UniqueID, for peer: String, _ isPreferred: Bool
    ) async throws
        -> ImagePath?
    {
        let key = await key(of: found, for: peer, isWritable: !found.isReadOnly && found.snapshot == nil)
        let link = PathLink()
        var user = ImageUser(peer: peer)
        (user.attachment, user.pathHost) = (attachment, link)
        let export = try await open(found, key, as: user)
        do {
            let image = export.image
            let id = Self.controllerID(image.watchCookie)
            // Of two sessions with one id, the later sees the watch of the earlier.
            let others = try await image.images.watchers(of: image.info).filter { $0.cookie != image.watchCookie }
            guard others.count < OperationLimits.watchers - Self.reservedWatches * (key.writer == nil ? 2 : 1) else {
                throw OpenFailure(.unavailable, "'\(found.spec)' has \(others.count) clients: disconnect some")
            }
            if !others.contains(where: { Self.controllerID($0.cookie) == id }) {
                await prepare(export, for: peer, found)
                return try await image.loop.submit {
                    guard image.isAttached else { throw OpenFailure(.refused, "attachment \(attachment) was removed") }
                    let isInUse = others.contains { $0.cookie == image.knownWriter }
                    return ImagePath(
                        export, link, controllerID: id, hostID: hostID, isPreferred: isPreferred && !isInUse)
                }.get()
            }
        } catch {
            await export.close()
            throw error
        }
        await export.close()
        return nil
    }

    /// NVMe reserves the ids from 0xFFF0 on.
    private static func controllerID(_ cookie: UInt64) -> UInt16 { UInt16(cookie % 0xFFEF) + 1 }
}
