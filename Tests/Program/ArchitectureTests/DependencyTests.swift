import Testing

/// Which modules may use each other. Package.swift has the modules and their order.
@Suite struct DependencyTests {
    private let tree: SourceTree

    init() throws { tree = try SourceTree.shared.get() }

    /// The other areas that each area may use. So a service uses neither a daemon nor another service.
    private static let usableAreas: [String: Set<String>] = [
        "Base": [],
        "Cluster": ["Base"],
        "Block": ["Base", "Cluster"],
        "S3": ["Base", "Cluster"],
        "Ceph": ["Base", "Cluster"],
        "Files": ["Base", "Cluster", "Ceph"],
        "Monitor": ["Base", "Cluster", "Ceph"],
        "OSD": ["Base", "Cluster", "Ceph"],
        "Program": ["Base", "Cluster", "Block", "S3", "Ceph", "Files", "Monitor", "OSD"],
    ]

    /// Ceph's clients change images through the OSDs, so the modules that serve them know the format of images.
    private static let exceptions: [String: Set<String>] = ["CephClasses": ["ImageFormat"], "OSD": ["ImageFormat"]]

    /// Nil if the module may use the other one.
    private func violation(_ name: String, uses otherName: String) -> String? {
        guard let module = tree[name], let other = tree[otherName] else {
            return "\(name) or \(otherName) is no module"
        }
        guard let area = module.area else { return nil }
        guard let otherArea = other.area else { return "\(name) uses \(otherName), which is for tests" }
        guard tree.modules.prefix(while: { $0.name != name }).contains(where: { $0.name == otherName }) else {
            return "\(name) uses \(otherName), which comes after it"
        }
        let isUsable = area == otherArea || Self.usableAreas[area]?.contains(otherArea) == true
        return isUsable || Self.exceptions[name]?.contains(otherName) == true
            ? nil : "\(name) in \(area) uses \(otherName) in \(otherArea)"
    }

    @Test func manifestIsParsed() {
        let text = """
            folder("Sources/X", [cModule("A", links: "a"), module(
                "B", uses: ["A", nio], settings: quick)])
            folder("Tests/X", [tests("BTests", uses: ["A", "B"])])
            """
        let parsed = SourceTree.modules(in: text)
        #expect(parsed.map(\.name) == ["A", "B", "BTests"] && parsed.map(\.area) == ["X", "X", nil])
        #expect(parsed.map(\.dependencies) == [[], ["A"], ["A", "B"]])
        #expect(Set(tree.modules.compactMap(\.area)) == Set(Self.usableAreas.keys))
    }

    @Test func modulesUseOnlyEarlierModulesOfUsableAreas() {
        for module in tree.modules {
            for other in module.dependencies { #expect(violation(module.name, uses: other) == nil) }
        }
    }

    @Test(arguments: [
        ("Wire", "Protocol"), ("Protocol", "RADOS"), ("OSD", "Monitor"), ("RBD", "OSD"), ("S3", "RBD"),
        ("PlacementGroup", "S3Format"), ("RBD", "Simulation"), ("RBD", "Nowhere"), ("CommandSupport", "RBD"),
        ("ImageCommands", "MonitorCommands"), ("S3Commands", "ImageCommands"),
    ])
    func forbiddenDependencyIsFound(name: String, other: String) { #expect(violation(name, uses: other) != nil) }

    @Test func everyImportIsDeclared() {
        let names = Set(tree.modules.map(\.name))
        for file in tree.files {
            guard let module = file.module.flatMap({ tree[$0] }) else {
                Issue.record("\(file.path) is in no module of Package.swift")
                continue
            }
            for line in file.lines where line.hasPrefix("import ") || line.hasPrefix("@_exported import ") {
                guard let other = line.split(separator: " ").last.map(String.init), names.contains(other) else {
                    continue
                }
                #expect(module.dependencies.contains(other), "\(file.path) imports \(other): add it to Package.swift")
            }
        }
    }

    /// The rules for areas then keep the commands from using a daemon or another service.
    @Test(arguments: [("Block", "ImageCommands", "rbd"), ("S3", "S3Commands", "sweep")])
    func serviceHasItsOwnCommands(area: String, name: String, command: String) throws {
        let module = try #require(tree[name])
        #expect(module.area == area && module.dependencies.contains("CommandSupport"))
        #expect(tree["CommandSupport"]?.area == "Cluster")
        let declaration = "commandName: \"\(command)\""
        let files = tree.files(in: "Sources").filter { $0.lines.contains { $0.contains(declaration) } }
        #expect(files.map(\.module) == [name])
    }

    @Test func placementGroupDependsOnNoService() {
        let areas = Set(tree.allDependencies(of: "PlacementGroup").compactMap { tree[$0]?.area })
        #expect(areas == ["Base", "Cluster"])
    }

    /// Other programs must get neither Nacre's `epoll_wait` nor its allocator, and must not need liburing or ISA-L.
    @Test func librariesDoNotOverrideSystemFunctions() {
        let parts: Set = ["CEventLoop", "CAllocator", "CUring", "CISAL"]
        #expect(parts.isSubset(of: tree.allDependencies(of: "nacre")))
        for library in ["RADOS", "RBD"] { #expect(parts.isDisjoint(with: tree.allDependencies(of: library))) }
    }

    /// They serve any kind of disk.
    @Test(arguments: ["NBD", "NVMe", "VirtioBlock", "KernelMapping", "CSIWire"])
    func diskProtocolsDoNotDependOnCluster(name: String) {
        #expect(tree[name] != nil && tree.allDependencies(of: name).allSatisfy { tree[$0]?.area != "Cluster" })
    }
}
