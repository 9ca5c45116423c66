import Protocol
import RADOS
import RBD
import Sites
import Wire

/// The mirror service notices changes only after some seconds. Pool-wide commands use these methods to catch up first,
/// so that they miss no image.
extension PoolMirror {
    /// In the mode `pool`, mirrors the images that are not mirrored yet. Returns the failures.
    package func enableNewImages(where isSelected: (_ id: String) -> Bool = { _ in true }) async throws(RBDError)
        -> [RBDError]
    {
        guard try await directory.mode() == .pool else { return [] }
        let (all, listed) = (try await store.identities(), Set(try await directory.entries().values.map(\.id)))
        var failures: [RBDError] = []
        for (name, id) in all where !listed.contains(id) && isSelected(id) && !Task.isCancelled {
            do { try await enable(name) } catch {
                // Skip an image that is being created or removed.
                guard error.errno != Errno.noEntry else { continue }
                failures.append(RBDError(errno: error.errno, "'\(store.displayName(name))' is not mirrored: \(error)"))
            }
        }
        return failures
    }

    /// Marks the images that the other site has taken over.
    package func markSupersededImages() async throws(RBDError) {
        let (peer, own) = (try await pairedLink().peer, try await mirroredImages().filter(\.isSource))
        guard !own.isEmpty else { return }
        let remote: ImageStore
        do { remote = try await sites.remote(at: peer.address).store } catch {
            throw error.prefixedWithSite(peer.name)
        }
        let fences = try await network.requestFences(
            .ask(own.map(\.mirror.globalID), by: try await network.site()), at: peer.address)
        let byImage = Dictionary(fences.map { ($0.image, $0) }) { $1 }
        for image in own {
            let (id, source) = (image.mirror.globalID, try await ListedImage(image.mirror.globalID, in: remote).image)
            do { _ = try await stepDownIfSuperseded(image, by: source, fence: byImage[id]) } catch {
                // Ignore the error if the mirror service has already changed the role.
                if try await image.reloaded().isSource { throw error }
            }
        }
    }

    /// Waits until all demoted images of the other site have local copies. Returns an error for each remote image
    /// without a copy. Returns no errors if the other site is unreachable.
    package func awaitNewCopies() async throws(RBDError) -> [RBDError] {
        guard let peer = try await network.link()?.peer, let remote = try? await sites.remote(at: peer.address).store,
            let remoteEntries = try? await MirrorDirectory(remote).entries()
        else { return [] }
        var (failures, seconds) = ([RBDError](), 0)
        for id in Set(remoteEntries.keys).subtracting(try await directory.entries().keys) {
            guard let source = try await ListedImage(id, in: remote).image, source.isSource else { continue }
            while try await ListedImage(id, in: store).image == nil {
                guard source.mirror.role == .demoted, seconds < MirrorLimits.demotionSeconds else {
                    failures.append(
                        RBDError(
                            errno: Errno.busy,
                            "image '\(source.label)' of \(peer.name) has no copy here yet: see 'rbd mirror pool status'"
                        ))
                    break
                }
                seconds += 1
                try await wait(.seconds(1))
            }
        }
        return failures
    }
}
