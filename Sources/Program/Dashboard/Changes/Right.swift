import Authentication
import RBD
import Wire

/// What a key needs for a change.
enum Right {
    /// To change images in the place that a parameter names, or else the other one.
    case write(Parameter, or: Parameter? = nil)
    case read(Parameter)
    /// To send this command to the monitors.
    case command(String, MonitorRights = [.read, .write])
    case s3

    private static let s3Index: Name = "s3.index"

    var isAboutImages: Bool {
        switch self {
        case .write, .read: true
        case .command, .s3: false
        }
    }

    /// The capability that would give this right. Nil if the key has the right, or if its place is not named yet.
    func lacking(in capabilities: Capabilities, _ arguments: Arguments? = nil) -> String? {
        switch self {
        case .write(let parameter, let other):
            guard let place = arguments?.place(parameter) ?? arguments?.place(other ?? parameter) else { return nil }
            let isAllowed = capabilities.rights(in: place.pool).mayWrite(somewhereIn: place.namespace)
            return isAllowed ? nil : "osd 'profile rbd' in that pool"
        case .read(let parameter):
            guard let place = arguments?.place(parameter) else { return nil }
            let anyObject = Array(place.namespace.utf8) + [ObjectName.namespaceSeparator]
            let isAllowed = capabilities.rights(in: place.pool).missing(.read, on: anyObject).isEmpty
            return isAllowed ? nil : "osd 'profile rbd-read-only' in that pool"
        case .command(let words, let rights):
            // The right `x` shows all keys, so it is not recommended.
            let needed = rights.contains(.execute) ? "the rights of an administrator" : "mon 'allow rw'"
            return capabilities.allowsCommand(words, [:], needing: rights) ? nil : needed
        case .s3:
            let isAllowed = capabilities.rights(in: Self.s3Index, for: "s3").poolWide.contains(.write)
            return isAllowed ? nil : "osd 'allow rwx pool=\(Self.s3Index)'"
        }
    }
}

extension Arguments {
    /// The pool and the namespace in a parameter's value; nil if it has none.
    func place(_ parameter: Parameter) -> PoolSpec? {
        guard var parts = self[parameter.name]?.split(atByte: "/").map({ Name($0) }),
            [.text(.image), .text(.place), .text(.pool)].contains(parameter.kind)
        else { return nil }
        if parameter.kind == .text(.image) { parts.removeLast() }
        return PoolSpec(pool: parts[0], namespace: parts.dropFirst().first ?? "")
    }
}
