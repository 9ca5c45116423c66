import CObjectClass
import Glibc
import ObjectClass
import Protocol
import Wire

/// Why the classes of a directory cannot be loaded.
package struct ClassLoadError: Error, CustomStringConvertible {
    package let errno: Int32
    package let description: String

    init(errno: Int32 = EINVAL, _ description: String) { (self.errno, self.description) = (errno, description) }
}

/// A directory of shared libraries, each with one object class. Their code runs within the OSD, so the directory must
/// be writable only by root.
package struct ClassDirectory {
    private let path: String

    package init(_ path: String) { self.path = path }

    /// Adds the class of each file `*.so`. The libraries stay loaded until the process ends.
    package func load(into classes: inout ObjectClasses) throws(ClassLoadError) {
        let directory = try Self.resolveTrustedPath(path)
        let names = try libraries(in: directory)
        guard names.count <= MonitorLimits.loadedClasses else {
            throw ClassLoadError("\(path) has \(names.count) libraries: at most \(MonitorLimits.loadedClasses)")
        }
        // Opening a library runs its constructors, so all files are checked before any is opened.
        for file in try names.map({ name throws(ClassLoadError) in try Self.resolveTrustedPath("\(directory)/\(name)") }
        ) {
            let definition = try Self.loadLibrary(file)
            do throws(ClassLoadError) { try classes.register(definition) } catch {
                throw ClassLoadError(errno: error.errno, "\(file): \(error)")
            }
        }
    }

    private func libraries(in directory: String) throws(ClassLoadError) -> [String] {
        guard let stream = opendir(directory) else { throw Self.failure(to: "list", path) }
        defer { closedir(stream) }
        var names: [String] = []
        while let entry = readdir(stream) {
            // A directory entry may be shorter than `dirent`.
            let start = UnsafeRawPointer(entry) + (MemoryLayout<dirent>.offset(of: \.d_name) ?? 0)
            let name = String(cString: start.assumingMemoryBound(to: CChar.self))
            if name.hasSuffix(".so"), !name.hasPrefix(".") { names.append(name) }
        }
        return names.sorted()
    }

    private static func loadLibrary(_ file: String) throws(ClassLoadError) -> nacre_class {
        guard let library = dlopen(file, RTLD_NOW | RTLD_LOCAL) else {
            let reason = dlerror().map { String(cString: $0) } ?? file
            throw ClassLoadError(errno: ENOEXEC, "cannot load an object class: \(reason)")
        }
        guard let symbol = dlsym(library, "nacre_object_class") else {
            throw ClassLoadError(
                errno: ENOEXEC, "\(file) does not define nacre_object_class: remove it from the directory")
        }
        // Another ABI version may have a different layout after this field.
        let abi = symbol.load(as: UInt32.self)
        guard (1...UInt32(NACRE_CLASS_ABI)).contains(abi) else {
            throw ClassLoadError(
                errno: ENOEXEC,
                "\(file) needs version \(abi) of the class interface, and this release has \(NACRE_CLASS_ABI): "
                    + "compile it with this release's nacre_class.h")
        }
        return symbol.load(as: nacre_class.self)
    }

    /// The path without symbolic links, if only root can change the file or replace it.
    private static func resolveTrustedPath(_ path: String) throws(ClassLoadError) -> String {
        guard let pointer = realpath(path, nil) else { throw failure(to: "open", path) }
        defer { free(pointer) }
        let resolved = String(cString: pointer), parts = resolved.split(atByte: "/")
        for depth in 0...parts.count {
            let part = "/" + parts.prefix(depth).joined(separator: "/")
            var status = stat()
            guard lstat(part, &status) == 0 else { throw failure(to: "open", part) }
            // In a sticky directory, other users cannot replace what belongs to root.
            let isSticky = depth < parts.count && status.st_mode & S_ISVTX != 0
            guard status.st_uid == 0, isSticky || status.st_mode & (S_IWGRP | S_IWOTH) == 0 else {
                throw ClassLoadError(
                    errno: EPERM,
                    "users other than root can change \(part), so object classes are not loaded from \(path): "
                        + "use `chown root` and `chmod go-w`, or another directory")
            }
        }
        return resolved
    }

    private static func failure(to action: String, _ path: String) -> ClassLoadError {
        let code = errno
        return ClassLoadError(
            errno: code, "cannot \(action) \(path) for object classes: \(String(cString: strerror(code)))")
    }
}
