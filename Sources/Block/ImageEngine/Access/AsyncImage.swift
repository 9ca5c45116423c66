import NIOCore
import Protocol
import RADOS
import Wire

/// An open image with an async interface. It may be used from any thread or task.
///
/// Close it after all operations have ended. The image cannot be removed while it is open.
public final class AsyncImage: ImageAccess {
    private let image: ImageSession<PendingOutcome>
    public let label: String
    public let size: UInt64
    public var layout: ImageLayout { image.info.header.layout }
    /// The image as it was when it was opened.
    public var info: ImageInfo { image.info }

    private init(_ image: ImageSession<PendingOutcome>, label: String, size: UInt64) {
        (self.image, self.label, self.size) = (image, label, size)
    }

    /// Opens an image, or a snapshot of it, see `ImageSession.open`. With `toWrite`, it throws EBUSY while another client
    /// uses the image.
    public static func open(
        _ name: Name, at snapshot: Name? = nil, in pool: RADOSPool, toWrite: Bool = false
    ) async throws(RBDError) -> AsyncImage {
        try await open(name, at: snapshot, in: pool, toWrite: toWrite, as: .user)
    }

    package static func open(
        _ name: Name, at snapshot: Name? = nil, in pool: RADOSPool, toWrite: Bool = false, as actor: ImageActor
    ) async throws(RBDError) -> AsyncImage {
        var user = ImageUser()
        (user.yields, user.actor) = (toWrite, actor)
        let image = try await ImageSession<PendingOutcome>.open(name, at: snapshot, in: pool, for: user)
        let label =
            "\(pool.name)/\(ImageSpec.displayName(name))" + (snapshot.map { "@\(ImageSpec.displayName($0))" } ?? "")
        do {
            let size = try await image.loop.submit { image.size }.get()
            return AsyncImage(image, label: label, size: size)
        } catch {
            throw RBDError(errno: Errno.timedOut, "image '\(label)' cannot be opened: \(error)")
        }
    }

    public func begin(_ operation: ImageOperation) -> PendingOutcome {
        let reply = PendingOutcome()
        image.loop.execute { [image] in
            switch operation {
            case .read(let offset, let length): image.read(offset: offset, length: length, reply: reply)
            case .write(let offset, let data): image.write(offset: offset, data: data, reply: reply)
            case .discard(let offset, let length): image.discard(offset: offset, length: length, reply: reply)
            case .ask(let query, let offset, let length):
                image.ask(query, offset: offset, length: length, isOne: false, reply: reply)
            }
        }
        return reply
    }

    /// The current size of the image, which may have been resized.
    package func currentSize() async throws -> UInt64 { try await image.loop.submit { [image] in image.size }.get() }

    /// Throws EBUSY if this is not the image that `info` describes, because a migration has replaced it since.
    public func expect(_ info: ImageInfo) throws(RBDError) {
        guard image.info.id == info.id else {
            throw RBDError(errno: Errno.busy, "image '\(label)' was moved just now: try again")
        }
    }

    /// Closes the image, see `ImageSession.close`.
    public func close() async { await image.close() }
}

extension AsyncImage {
    /// The pool and name of the image that `name` resolves to. During a migration, either name can resolve to the
    /// source or the target. The snapshots and objects in one image's header do not apply to the other image.
    public static func leading(to name: Name, in pool: RADOSPool) async throws(RBDError) -> (RADOSPool, Name) {
        let (pool, info) = try await ImageSession<PendingOutcome>.resolveImage(to: name, in: pool)
        return (pool, info.name)
    }

    /// Opens an image, lets `body` work with it, and closes it.
    public static func with<Result>(
        _ name: Name, at snapshot: Name? = nil, in pool: RADOSPool, toWrite: Bool = false,
        _ body: (AsyncImage) async throws -> Result
    ) async throws -> Result {
        try await with(name, at: snapshot, in: pool, toWrite: toWrite, as: .user, body)
    }

    package static func with<Result>(
        _ name: Name, at snapshot: Name? = nil, in pool: RADOSPool, toWrite: Bool = false, as actor: ImageActor,
        _ body: (AsyncImage) async throws -> Result
    ) async throws -> Result {
        let image = try await open(name, at: snapshot, in: pool, toWrite: toWrite, as: actor)
        do {
            let result = try await body(image)
            await image.close()
            return result
        } catch {
            await image.close()
            throw error
        }
    }

    /// Like the others, for an image and a snapshot that were found earlier. It fails if their names have passed to others.
    package static func with<Result>(
        _ info: ImageInfo, at snapshot: ImageSnapshot?, in pool: RADOSPool, as actor: ImageActor = .user,
        _ body: (AsyncImage) async throws -> Result
    ) async throws -> Result {
        // They may have been renamed since.
        let store = ImageStore(pool: pool), name = try await store.name(of: info.id) ?? info.name
        let present =
            snapshot == nil
            ? nil : try await store.header(of: info.id, name)?.snapshots.first { $0.id == snapshot?.id }
        return try await with(name, at: (present ?? snapshot)?.name, in: pool, as: actor) { image in
            try image.expect(info)
            guard image.image.openedSnapshot == snapshot?.id else { throw RBDError.replaced(image.label) }
            return try await body(image)
        }
    }

    /// Opens an image, lets `body` write to it, and closes it when everything is written.
    public static func writing<Result>(
        to name: Name, in pool: RADOSPool, _ body: (ImageWriter) async throws -> Result
    ) async throws -> Result {
        try await writing(to: name, in: pool, as: .user, body)
    }

    package static func writing<Result>(
        to name: Name, in pool: RADOSPool, as actor: ImageActor, _ body: (ImageWriter) async throws -> Result
    ) async throws -> Result {
        try await with(name, in: pool, toWrite: true, as: actor) { image in
            let writer = ImageWriter(image)
            do {
                let result = try await body(writer)
                try await writer.finish()
                return result
            } catch {
                await writer.end()
                throw error
            }
        }
    }
}
