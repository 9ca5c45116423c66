import Protocol
import RADOS
import RBD
import Wire

/// Switches a client to the new image after a migration or a blocklisting, as `ImageSession` does in a gateway.
extension WorldDisk {
    /// The move relies on the hold until it is removed from the header.
    func takeBack(_ holder: Bytes) async {
        let steps: [ObjectOperation] = [
            .assertExists, .compareOmap(key: ImageNaming.hold, expected: holder), .removeOmap(keys: [ImageNaming.hold]),
        ]
        while closing == nil, !host.isDead {
            do throws(RADOSError) {
                _ = try await WorldPool(host, world.nextNumber()).perform(steps, on: info.headerObject)
                break
            } catch {
                if error.isAnswer { break }
                await world.time.pause(ImageLimits.retryMilliseconds)
            }
        }
        if !host.isDead, host.disks[cookie] != nil { image.renew() }
    }

    func moved(to place: ImagePlace) { world.time.begin { [self] in await switchOver(to: place) } }

    func reopen() {
        let (old, new) = (cookie, world.nextNumber())
        world.time.begin { [self] in
            while !host.isDead {
                do throws(RBDError) {
                    let images = host.images(as: new)
                    guard var handleRecord = try await SessionRegistry(images.store).reopeningRecord(of: old, in: info)
                    else { break }
                    (handleRecord.client, handleRecord.mayReopen) = (new, false)
                    var found = try await images.watch(info.name, cookie: new, as: handleRecord.encoded).0
                    found.header.owner = try await SessionRegistry(images.store).replaceInstance(
                        old, by: owner(as: new), in: found)
                    guard closing == nil, !host.isDead else { return await Self.unwatch(found, new, in: host) }
                    world.count("an image was reopened")
                    next = (found, nil, new)
                    return image.close()
                } catch {
                    guard error.errno == Errno.timedOut else { break }
                }
            }
            if !host.isDead { image.failReopening() }
        }
    }

    private func switchOver(to place: ImagePlace) async {
        let handleRecord = OpenHandleRecord(
            client: cookie, mayHaveWritten: user.pathHost == nil, peers: [seat], attachment: user.attachment)
        let images = host.images(as: cookie)
        while !host.isDead {
            do throws(RBDError) {
                let (name, copy) = try await place.counterpart(of: image.snapshot, in: images.store)
                let (found, snapshot) = try await images.watch(
                    name, at: copy?.name, cookie: cookie, as: handleRecord.encoded)
                guard found.id == place.id, closing == nil else {
                    await Self.unwatch(found, cookie, in: host)
                    if closing != nil { return }
                    continue
                }
                world.count("a client went on in an image that was moved")
                next = (found, snapshot, cookie)
                return image.close()
            } catch {
                guard ![Errno.noEntry, Errno.blocklisted].contains(error.errno) else {
                    isOver = true
                    image.failHandover(error.errno)
                    if closing == nil, !host.isDead { image.close() }
                    return
                }
                await world.time.pause(ImageLimits.retryMilliseconds)
            }
        }
    }
}
