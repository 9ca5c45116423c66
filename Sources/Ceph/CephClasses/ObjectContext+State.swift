import ObjectClass
import Protocol
import Wire

/// Helpers for the Ceph object classes that read an object's state other than its omap.
extension ObjectContext {
    /// Nil when there is no object.
    func status() throws(ClassFailure) -> ObjectStatus? {
        let output: Bytes
        do throws(ClassFailure) { output = try perform(.stat) } catch .errno(Errno.noEntry) { return nil }
        do throws(WireError) { return try ObjectStatus(decoding: output) } catch { throw .errno(Errno.inputOutput) }
    }

    /// Nil where there is no such attribute. ENOENT when there is no object.
    func attribute(_ name: Name) throws(ClassFailure) -> Bytes? {
        do throws(ClassFailure) { return try perform(.getAttribute(name: name)) } catch .errno(Errno.noData) {
            return nil
        }
    }

    /// The clients whose watches have not expired.
    func watchers() throws(ClassFailure) -> [Watcher] {
        try decodeStored(try perform(.listWatchers)) { r throws(WireError) in
            try r.readArray(atMost: OperationLimits.watchers) { r throws(WireError) in try Watcher(from: &r) }
        }
    }

    /// The newest snapshot sequence of any write to the object; nil if the object has no version at all.
    func snapshotSequence() throws(ClassFailure) -> SnapID? {
        let output: Bytes
        do throws(ClassFailure) { output = try perform(.listSnaps) } catch .errno(Errno.noEntry) { return nil }
        return try decodeStored(output) { r throws(WireError) in try ObjectSnapshots(from: &r).sequence }
    }
}
