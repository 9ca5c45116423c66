import NIOCore
import Protocol
import RADOS
import Wire

/// Switches an open image to its migration target while it is in use.
extension ImageSession {
    /// The image that this name resolves to, and its pool.
    static func resolveImage(to name: Name, in pool: RADOSPool, as actor: ImageActor = .user) async throws(RBDError)
        -> (
            RADOSPool, ImageInfo
        )
    {
        let (store, info) = try await ImageStore(pool: pool).acting(as: actor).leading(to: name)
        guard store.pool.id != pool.id || store.pool.namespace != pool.namespace else { return (pool, info) }
        do { return (try await pool.sibling(store.pool.id, namespace: store.pool.namespace), info) } catch {
            throw RBDError(error, info.name.text)
        }
    }

    public func moved(to place: ImagePlace) {
        let (opened, cookie, loop) = (backing, cookie, loop)
        // A client that takes over the image relies on replies from all possible writers. A path writes only after
        // a new takeover.
        let handleRecord = OpenHandleRecord(
            client: cookie, mayHaveWritten: user.pathHost == nil, peers: users.listedInHeader,
            attachment: user.attachment, sharedDevice: user.sharedDevice)
        Task { [weak self] in
            var hasRenewedRights = false
            while self != nil {
                do throws(RBDError) {
                    let pool: RADOSPool
                    do throws(RADOSError) {
                        pool = try await opened.connection.sibling(place.pool, namespace: place.namespace)
                    } catch {
                        throw RBDError(error, place.id)
                    }
                    let (name, snapshot) = try await place.counterpart(of: opened.snapshot, in: ImageStore(pool: pool))
                    let next = try await Self.resolveAndWatch(
                        name, at: snapshot?.name, in: pool, cookie: cookie, as: handleRecord, by: .migration)
                    guard next.info.id == place.id, next.snapshot?.id == snapshot?.id else {
                        await next.unwatch()
                        continue
                    }
                    // Reading the header does not prove that this client may use a separate data pool.
                    if next.data != nil, next.info.header.dataPool != opened.info.header.dataPool, !hasRenewedRights {
                        await opened.connection.renewRights()
                    }
                    return loop.execute { [weak self] in self?.switchOver(to: next) }
                } catch  where error.errno == Errno.notPermitted && !hasRenewedRights {
                    // The key may have got access to the new place only just now.
                    hasRenewedRights = true
                    await opened.connection.renewRights()
                } catch {
                    guard ![Errno.noEntry, Errno.blocklisted, Errno.notPermitted].contains(error.errno) else {
                        return loop.execute { [weak self] in self?.handleFailedHandover(error) }
                    }
                    try? await Task.sleep(for: .milliseconds(ImageLimits.retryMilliseconds))
                }
            }
        }
    }

    /// Fails all operations from now on, and closes the old image so that no command waits for this session.
    private func handleFailedHandover(_ error: RBDError) {
        image.failHandover(error.errno)
        onStateChange?()
        if error.errno == Errno.notPermitted { report(.barred(error.description)) }
        if closing == nil { image.close() }
    }

    func switchOver(to next: Backing) {
        guard closing == nil else {
            Task { await next.unwatch() }
            return
        }
        self.next = next
        // Ends in `closed`, which continues with the next image.
        image.close()
    }

    /// Revokes a hold that a migration has kept for too long. The image resumes only after the hold is removed from the
    /// header, because the migration relies on the hold until that header marks the image as moved.
    func revokeExpiredHold(_ holder: Bytes) {
        guard image.tracker.hold.holder == holder else { return }
        let (connection, header) = (connection, info.headerObject)
        let steps: [ObjectOperation] = [
            .assertExists, .compareOmap(key: ImageNaming.hold, expected: holder), .removeOmap(keys: [ImageNaming.hold]),
        ]
        Task { [weak self] in
            while let self, closing == nil {
                do throws(RADOSError) {
                    try await connection.perform(steps, on: header)
                    break
                } catch {
                    if error.isAnswer { break }
                    try? await Task.sleep(for: .milliseconds(ImageLimits.retryMilliseconds))
                }
            }
            self?.loop.execute { [weak self] in self?.image.renew() }
        }
    }
}
