import Wire

/// An object class that an OSD has loaded from a shared library.
package struct LoadedClass: Hashable, Sendable, WireRecord {
    package var name: String
    /// The version that the class declares.
    package var version: UInt32

    package init(name: String, version: UInt32) { (self.name, self.version) = (name, version) }

    package init(fields: inout Fields<Self>) throws(WireError) {
        name = try fields.next(\.name, atMost: OperationLimits.className)
        version = try fields.next(\.version)
    }
}
