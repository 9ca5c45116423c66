import CObjectClass
import Glibc
import ObjectClass
import Protocol
import Wire

extension ObjectClasses {
    private static let maxMethodsPerClass = 256

    /// Adds the class that a library defines.
    package mutating func register(_ definition: nacre_class) throws(ClassLoadError) {
        let name = try Self.validatedName(definition.name, of: "the class")
        // Ceph's clients reach built-in classes under a prefix.
        guard !names.contains(where: { $0.className == name || $0.className.hasSuffix(".\(name)") }) else {
            throw ClassLoadError(errno: EEXIST, "there is a class '\(name)' already: give this one another name")
        }
        var methods: [String: Method] = [:]
        while let entry = definition.methods?[methods.count], entry.name != nil {
            guard methods.count < Self.maxMethodsPerClass else {
                throw ClassLoadError("more than \(Self.maxMethodsPerClass) methods: end their list with a NULL name")
            }
            let method = try Self.validatedName(entry.name, of: "a method")
            guard methods[method] == nil else { throw ClassLoadError("method '\(method)' is listed twice") }
            guard let function = entry.call else { throw ClassLoadError("method '\(method)' has no function") }
            guard entry.flags & ~NACRE_METHOD_WRITES == 0 else {
                throw ClassLoadError("method '\(method)' has unknown flags \(entry.flags)")
            }
            methods[method] = Method(changes: entry.flags == NACRE_METHOD_WRITES, isLoaded: true) {
                object, input throws(ClassFailure) in
                try LibraryCall(on: object).run(function, input)
            }
        }
        guard !methods.isEmpty else { throw ClassLoadError("class '\(name)' has no methods") }
        register(LoadedClass(name: name, version: definition.version), methods)
    }

    private static func validatedName(_ pointer: UnsafePointer<CChar>?, of owner: String) throws(ClassLoadError)
        -> String
    {
        let name = pointer.map { String(cString: $0) } ?? ""
        let isPlain = name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_" || $0 == "-") }
        guard isPlain, (1...OperationLimits.className).contains(name.utf8.count) else {
            throw ClassLoadError(
                "\(owner) is called \(String(name.prefix(80)).debugDescription): "
                    + "use 1 to \(OperationLimits.className) letters, digits, _ and -")
        }
        return name
    }
}
