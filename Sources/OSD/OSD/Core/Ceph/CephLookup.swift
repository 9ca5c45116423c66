import CRUSH
import Protocol
import Storage
import Wire

/// Information that a Ceph client's request needs from another object, which may be on another OSD. The OSD fetches it
/// as a client of the cluster.
package enum CephLookup: Sendable {
    /// An object to copy. Unless `version` is 0, it must have the version with this counter.
    case source(ObjectLocator, at: SnapID, version: UInt64)
    /// Finds the snapshots that must not get the parent's data in a copy-up of this clone object.
    case copyUp(ObjectLocator)
    /// This object of an image is about to be rolled back. Ceph clients never restore the image's parent, so that is
    /// done now if the snapshot needs it.
    case rollback(ObjectLocator, to: SnapID)
    /// The snapshots of this image object are about to be listed. Ceph clients treat a missing version as zeros.
    case versions(ObjectLocator)
    /// A clone, identified by its ID, is about to detach from a snapshot of the image with this header. A Ceph client
    /// can detach too early: when it has only hidden, not removed, the clone's last snapshot that refers to the parent.
    /// It also cannot remove a hidden snapshot of a clone by blocks, so the OSD does that if the key allows it.
    case detach(ObjectLocator, from: ObjectLocator, at: SnapID, mayChangeParent: Bool)
    /// A snapshot or the head of the image with this header is about to drop its reference to the parent, if it has one.
    /// A Ceph client does not always detach the image when that is the last reference.
    case parentRelease(ObjectLocator, by: SnapID)
    /// This image header is about to be removed. Ceph clients do not know the image's former names, so the OSD removes
    /// them now.
    case removal(ObjectLocator)

    /// An object by its pool, namespace and name.
    package struct ObjectLocator: Sendable {
        package let pool: PoolID
        package let namespace: Bytes
        package let name: Bytes
    }

    /// The client-visible content of an object.
    package struct Copy: Sendable {
        package var data: Bytes
        package var attributes: [Attribute]
        package var omap: [KeyValue]

        package init(data: Bytes, attributes: [Attribute], omap: [KeyValue]) {
            (self.data, self.attributes, self.omap) = (data, attributes, omap)
        }
    }

    package enum Result: Sendable {
        case copy(Copy)
        case context(SnapContext)
        /// The request proceeds unchanged.
        case proceed
        /// The request fails with this errno.
        case failed(Int32)
        /// The cluster has not answered.
        case retry
    }
}

/// Carries out lookups for an OSD.
package protocol CephLookups: Sendable {
    /// False if an earlier lookup has shown that the request can proceed unchanged.
    func isNeeded(_ lookup: CephLookup) -> Bool
    func result(of lookup: CephLookup) async -> CephLookup.Result
    /// Ends the connection to the cluster, if there is one.
    func shutdown() async
}

extension CephLookup.ObjectLocator {
    /// The ID of the stored object; nil if the name is empty, too long, or would address another namespace.
    var object: ObjectID? {
        let separator = ObjectName.namespaceSeparator
        guard !name.isEmpty, !(namespace.isEmpty ? name : namespace).withUnsafeBytes({ $0.contains(separator) }),
            let full = ObjectName(namespace.isEmpty ? name.array : namespace.array + [separator] + name.array)
        else { return nil }
        return ObjectID(pool: pool, hash: StringHash.rjenkins(full.bytes), name: full)
    }
}
