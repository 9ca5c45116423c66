import Foundation

/// The package on disk, found from the location of this file.
struct SourceTree {
    struct File {
        /// Relative to the package.
        let path: String
        let module: String?
        let lines: [Substring]
    }

    /// A target of Package.swift.
    struct Module {
        let name: String
        /// Such as `Sources/Base`.
        let folder: String
        /// Without the products of other packages.
        let dependencies: [String]

        /// Nil for tests, their helpers and benchmarks.
        var area: String? { folder.hasPrefix("Sources/") ? String(folder.dropFirst("Sources/".count)) : nil }
    }

    let files: [File]
    /// In the order of the manifest.
    let modules: [Module]

    /// Reading takes seconds, so all tests share the result.
    static let shared = Result { try SourceTree() }

    private init(testFile: String = #filePath) throws {
        let top = (0..<4).reduce(URL(fileURLWithPath: testFile)) { url, _ in url.deletingLastPathComponent() }
        let modules = Self.modules(in: try String(contentsOf: top.appending(path: "Package.swift"), encoding: .utf8))
        let names = Dictionary(uniqueKeysWithValues: modules.map { ("\($0.folder)/\($0.name)", $0.name) })
        var files: [File] = []
        for folder in ["Sources", "Tests", "Benchmarks"] {
            let found = FileManager.default.enumerator(atPath: top.appending(path: folder).path)
            for case let name as String in found ?? .init() where name.hasSuffix(".swift") {
                let path = folder + "/" + name, parts = path.split(separator: "/")
                let text = try String(contentsOf: top.appending(path: path), encoding: .utf8)
                let module = [2, 3].compactMap { names[parts.prefix($0).joined(separator: "/")] }.first
                let lines = text.utf8.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
                files.append(File(path: path, module: module, lines: lines.map { Substring($0) }))
            }
        }
        self.files = files.sorted { $0.path < $1.path }
        self.modules = modules
    }

    func files(in folder: String) -> [File] { files.filter { $0.path.hasPrefix(folder + "/") } }

    subscript(name: String) -> Module? { modules.first { $0.name == name } }

    /// The modules that one uses, directly or through others.
    func allDependencies(of name: String) -> Set<String> {
        var (found, open) = (Set<String>(), [name])
        while let next = open.popLast() {
            open += self[next]?.dependencies.filter { found.insert($0).inserted } ?? []
        }
        return found
    }

    /// Reads entries such as `module("A", uses: ["B", nio])` within `folder("PATH", [...])`.
    static func modules(in manifest: String) -> [Module] {
        let entry = #/\b(folder|module|cModule|program|tests)\(\s*"([^"]+)"(?:,\s*uses:\s*\[([^\]]*)\])?/#
        var folder = ""
        return manifest.matches(of: entry).compactMap { match in
            guard match.1 != "folder" else {
                folder = String(match.2)
                return nil
            }
            let dependencies = match.3?.matches(of: #/"([^"]+)"/#).map { String($0.1) } ?? []
            return Module(name: String(match.2), folder: folder, dependencies: dependencies)
        }
    }
}
