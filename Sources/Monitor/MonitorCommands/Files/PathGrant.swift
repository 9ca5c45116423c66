import Glibc
import Wire

/// The grants that give a key access to a path of a file system.
struct PathGrant {
    /// `names` goes into the `mds` capability, and `data` into the `osd` capability.
    let names: String
    let data: String

    init(_ rights: String, at path: String, namespace: String, in fileSystem: Name) throws(CommandFailure) {
        guard path.hasPrefix("/"), !path.contains("\""),
            !path.split(separator: "/").contains(where: { $0 == "." || $0 == ".." })
        else {
            throw CommandFailure(
                EINVAL, "'\(Text.short(path))' is not a path: begin with /, and use no quotes, . or ..")
        }
        guard ["r", "rw", "rwp", "rws", "rwps", "rwsp"].contains(rights) else {
            throw CommandFailure(EINVAL, "'\(Text.short(rights))' are no rights: give r, rw, rwp, rws or rwps")
        }
        let quoted = path.contains { $0.isWhitespace || ",;='".contains($0) } ? "\"\(path)\"" : path
        names = "allow \(rights) fsname=\(fileSystem)" + (path == "/" ? "" : " path=\(quoted)")
        let scope = namespace.isEmpty ? "" : " namespace=\(namespace)"
        data = "allow \(rights.prefix(2))\(scope) tag cephfs data=\(fileSystem)"
    }

    /// Whether the capabilities of two keys differ at most in the subvolumes whose data they reach.
    static func areEqualExceptForNamespaces(_ one: [String: String], _ other: [String: String]) -> Bool {
        func dataGrants(_ capabilities: [String: String]) -> Set<[Substring]> {
            Set(
                (capabilities["osd"] ?? "").split(separator: ",").map {
                    $0.split(separator: " ").filter { !$0.hasPrefix("namespace=fsvolumens_") }
                })
        }
        return one.filter { $0.key != "osd" } == other.filter { $0.key != "osd" }
            && dataGrants(one) == dataGrants(other)
    }
}
