import Protocol

/// Clients of Ceph's that use an image beside ours. The OSDs that let them in call them `client.4123 10.0.0.5:0/3041`.
package enum CephClientName {
    /// True for such a name. Ours have no blanks.
    package static func isOne(_ name: String) -> Bool { name.hasPrefix("client.") && name.utf8.contains(0x20) }
}

extension Watcher {
    /// True for a client of Ceph's. It answers whatever it is told, and has nothing under way unless it owns the image.
    package var isOfCeph: Bool { CephClientName.isOne(name) }
}

extension ImageOwner {
    /// True for a client of Ceph's, which keeps the image until it gives it up.
    package var isOfCeph: Bool { CephClientName.isOne(name) }
}
