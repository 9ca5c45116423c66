import CommandSupport
import Glibc
import RADOS
import RBD
import Reports
import Tasks
import Wire

/// Brings back a deleted pool, and the deleted pools that have the data or the parents of its images.
///
/// A deleted pool cannot be read, so its needs are known only when it is back. Until they are met, the monitors free no
/// other deleted pool.
struct PoolRestorer {
    let cluster: Cluster
    let output: Output

    /// The pool that is back, but whose command was interrupted; nil if the id stands for no such pool.
    func unfinished(_ id: String) async throws -> UndoStatus.KeptPool? {
        let pools = try await cluster.pools().map {
            UndoStatus.KeptPool(poolId: $0.id.rawValue, name: $0.name, deleted: nil, expires: nil)
        }
        guard let pool = pools.first(where: { $0.id == id }) else { return nil }
        do throws(CommandError) {
            _ = try await cluster.administration.sendChange(
                UndoRequest.restorePool, ["poolid": "\(pool.poolId)", "unfinished": "true"])
        } catch {
            guard error.errno == ENOENT else { throw error }
            return nil
        }
        return pool
    }

    func restore(_ pool: UndoStatus.KeptPool) async throws {
        let id = ["poolid": "\(pool.poolId)"]
        output.printMessage(try await cluster.administration.sendChange(UndoRequest.restorePool, id))
        let images = try await images(of: pool)
        for (store, info) in images {
            let needed = ([info.header.dataPool] + info.header.parents.map(\.pool)).compactMap { $0?.rawValue }
            guard needed.contains(where: { $0 != pool.poolId }) else { continue }
            for other in try await deletedPools(among: needed) {
                do { try await restore(other) } catch {
                    let reason = CommandError(error)
                    throw CommandError(
                        errno: reason.errno,
                        "image '\(store.displayName(info.name))' needs the deleted pool '\(other.name)': \(reason). "
                            + "Then repeat `nacre undo \(pool.id)`")
                }
            }
        }
        _ = try await cluster.administration.sendChange(
            UndoRequest.restorePool, id.merging(["complete": "true"]) { $1 })
        for (store, info) in images {
            do throws(RBDError) { try await UndoRestorer(store).requireData(of: info) } catch {
                Notice.printMessage("image '\(store.displayName(info.name))' cannot be read: \(error)")
            }
        }
    }

    private func deletedPools(among ids: [Int64]) async throws -> [UndoStatus.KeptPool] {
        let pools = try await cluster.map().pools
        guard ids.contains(where: { pools[PoolID($0)]?.isKept == true }) else { return [] }
        return try await cluster.undoStatus().pools.filter { ids.contains($0.poolId) }
    }

    /// Also those in the trash.
    private func images(of pool: UndoStatus.KeptPool) async throws -> [(ImageStore, ImageInfo)] {
        // The reply may overtake the map.
        let poller = Poller(every: .milliseconds(20), timeout: ClusterConnection.commandTime)
        while try await cluster.map().pools[PoolID(pool.poolId)]?.isKept == true, try await poller.wait() {}
        var found: [(ImageStore, ImageInfo)] = []
        for place in try await cluster.poolAndNamespaces(in: pool.name) {
            let images = try await cluster.images(in: place)
            found += try await images.listImagesIncludingTrash().map { (images.store, $0) }
        }
        return found
    }
}
