/// A pool that belongs to a file system. It is recognized by its name and application, so an OSD can identify it from
/// the OSD map alone.
package struct FileSystemPool: Hashable, Sendable {
    package enum Role: String, CaseIterable, Sendable {
        case metadata = "meta"
        case data
    }

    package static let application = "cephfs"

    package var fileSystem: Name
    package var role: Role

    package init(of fileSystem: Name, _ role: Role) { (self.fileSystem, self.role) = (fileSystem, role) }

    /// Nil for a pool of another kind.
    package init?(_ name: Name, application: String) {
        guard application == Self.application, let rest = name.dropping("cephfs."),
            let role = Role.allCases.first(where: { rest.text.hasSuffix(".\($0.rawValue)") })
        else { return nil }
        self.init(of: Name(String(rest.text.dropLast(role.rawValue.count + 1))), role)
    }

    package var name: Name { Name("cephfs.\(fileSystem).\(role.rawValue)") }
}
