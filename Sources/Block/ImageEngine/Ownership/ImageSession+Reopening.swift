import NIOCore
import Protocol
import RADOS
import Wire

/// How a blocklisted session becomes a new client instance; see `Image.beginReopening`.
extension ImageSession {
    public func reopen() {
        let (old, cookie, loop) = (backing, ClientLimits.randomNumber(), loop)
        let entry = ownerEntry(as: cookie)
        Task { [weak self] in
            while self != nil {
                do throws(RBDError) {
                    let next = try await Self.reopen(old, as: cookie, entry)
                    return loop.execute { [weak self] in self?.switchOver(to: next) }
                } catch {
                    guard [Errno.timedOut, Errno.tryAgain].contains(error.errno) else { break }
                    try? await Task.sleep(for: .milliseconds(ImageLimits.retryMilliseconds))
                }
            }
            loop.execute { [weak self] in self?.image.failReopening() }
        }
    }

    private static func reopen(_ old: Backing, as cookie: UInt64, _ entry: ImageOwner) async throws(RBDError) -> Backing
    {
        let store = ImageStore(pool: old.connection)
        let refusal = RBDError(errno: Errno.blocklisted, "image '\(store.displayName(old.info.name))' was changed")
        guard var handleRecord = try await SessionRegistry(store).reopeningRecord(of: old.cookie, in: old.info),
            let name = try await store.name(of: old.info.id)
        else { throw refusal }
        (handleRecord.client, handleRecord.mayReopen) = (cookie, false)
        var next = try await resolveAndWatch(name, at: nil, in: old.connection, cookie: cookie, as: handleRecord)
        let registry = SessionRegistry(ImageStore(pool: next.pool))
        do throws(RBDError) {
            guard next.info.id == old.info.id, next.info.header.lastRollback == old.info.header.lastRollback else {
                throw refusal
            }
            next.info.header.owner = try await registry.replaceInstance(old.cookie, by: entry, in: next.info)
            return next
        } catch {
            // After a timeout, the header may already name the new instance, which tries again.
            if error.errno != Errno.timedOut { await next.unwatch() }
            throw error
        }
    }
}
