import Testing

/// The rules of the house that a machine can check.
@Suite struct HouseTests {
    let tree: SourceTree
    let rooms: Set<String>

    init() throws {
        tree = try SourceTree()
        rooms = Set(tree.targets.filter { !$0.isTest }.map(\.name))
    }

    @Test func theManifestIsUnderstood() {
        #expect(rooms.isSuperset(of: ["CSupport", "Wire", "Protocol", "Monitor"]))
        #expect(tree.targets.first { $0.name == "Protocol" }?.dependencies.contains("Wire") == true)
        let text = """
            .target(name: "A"), .testTarget(name: "ATests", dependencies: ["A", .product(name: "B", package: "b")]),
            .target(
                name: "C",
                dependencies: ["A"] + nio, swiftSettings: settings)
            """
        let parsed = SourceTree.targets(in: text)
        #expect(parsed.map(\.name) == ["A", "ATests", "C"])
        #expect(parsed.map(\.dependencies) == [[], ["A"], ["A"]])
        #expect(parsed.map(\.isTest) == [false, true, false])
    }

    @Test func noRoomDependsOnOneAbove() {
        for target in tree.targets where !target.isTest {
            #expect(
                Layers.layers[target.name] != nil || Layers.workshops.contains(target.name),
                "\(target.name) has no layer: name it in Layers.swift")
            for other in target.dependencies where rooms.contains(other) {
                let objection = Layers.objection(target.name, uses: other)
                #expect(objection == nil, "Package.swift: \(objection ?? "")")
            }
        }
    }

    @Test func noFileImportsARoomAbove() {
        for file in tree.files(in: "Sources") {
            guard let room = file.room else { continue }
            for line in file.lines where line.contains("import ") {
                guard
                    let match = line.wholeMatch(
                        of: #/\s*(?:@\w+(?:\([^)]*\))?\s+|public\s+)*import\s+(?:\w+\s+)?(\w+)[.\w]*/#)
                else { continue }
                let other = String(match.1)
                guard rooms.contains(other), other != room else { continue }
                let objection = Layers.objection(room, uses: other)
                #expect(objection == nil, "\(file.path): \(objection ?? "")")
                let declared = tree.targets.first { $0.name == room }?.dependencies ?? []
                #expect(declared.contains(other), "\(file.path) imports \(other), which Package.swift does not say")
            }
        }
    }

    @Test func theRuleObjects() {
        #expect(Layers.objection("Wire", uses: "Protocol") != nil)
        #expect(Layers.objection("Monitor", uses: "OSD") != nil)
        #expect(Layers.objection("NBD", uses: "RADOS") != nil)
        #expect(Layers.objection("RBD", uses: "Simulation") != nil)
        #expect(Layers.objection("RBD", uses: "Nowhere") != nil)
        #expect(Layers.objection("PlacementGroup", uses: "Protocol") == nil)
        #expect(Layers.objection("Protocol", uses: "PlacementGroup") != nil)
        #expect(Layers.objection("simulate", uses: "OSD") == nil)
    }

    @Test func everyFileLiesInATarget() {
        let names = Set(tree.targets.map(\.name))
        for file in tree.files {
            #expect(file.room.map { names.contains($0) } == true, "\(file.path) lies in no target of Package.swift")
        }
    }

    /// Longer files, each with its reason. To be kept short.
    static let longFiles: [String: String] = [:]

    @Test func filesHaveOneIdea() {
        for file in tree.files where Self.longFiles[file.path] == nil {
            #expect(file.lines.count <= 700, "\(file.path) has \(file.lines.count) lines: is there one idea in it?")
        }
        let paths = Set(tree.files.map(\.path))
        for path in Self.longFiles.keys { #expect(paths.contains(path), "\(path) is gone: take it off the list") }
    }

    @Test func onlyCommandsPrint() {
        let printing: Set<String> = ["Commands", "Console", "nacre"]
        for file in tree.files(in: "Sources") {
            guard let room = file.room, !printing.contains(room), !Layers.workshops.contains(room) else { continue }
            for (number, line) in file.lines.enumerated()
            where line.contains("print(") && line.contains(#/(^|[^\w.`])print\(/#) {
                Issue.record("\(file.path):\(number + 1) prints: give it to the log or to who asked")
            }
        }
    }

    /// Where what has a name type of its own is text, each with its reason.
    static let namesAsText: [String: String] = [
        "Sources/ImageEngine/RBDError.swift": "the words of a message",
        "Sources/Commands/Cluster/GroupReports.swift": "the number of a snapshot",
        "Sources/Commands/Naming.swift": "the spec of an image",
        "Sources/Commands/Images/RBDCommands.swift": "the spec of an image",
        "Sources/Commands/Images/SnapshotScheduleCommands.swift": "the spec of an image",
        "Sources/ClusterAdministration/Reports/GatewayReports.swift": "the spec of an image",
        "Sources/Protocol/Monitoring/GatewayReport.swift": "the spec of an image",
    ]

    /// Strings that look the same are equal, so whoever compared them would take one pool or image for another. CRUSH allows
    /// ASCII only, where this cannot be: its names, and so those of hosts, are strings.
    @Test func whatPeopleNameIsNoString() {
        let declaration = #/\b(pool|image|snap|snapshot|attribute)(Name)?: \[?String\b/#
        #expect("case open(pool: String)".contains(declaration) && !"pool: Name".contains(declaration))
        var found: Set<String> = []
        for file in tree.files(in: "Sources") {
            for (number, line) in file.lines.enumerated() where line.contains(": ") && line.contains(declaration) {
                found.insert(file.path)
                if Self.namesAsText[file.path] != nil { continue }
                Issue.record("\(file.path):\(number + 1) has a name as a String: use Name, which compares bytes")
            }
        }
        #expect(found == Set(Self.namesAsText.keys), "take what is gone off the list")
    }

    /// A name that is worked out from a type's takes 0.1 ms, for every command at every start: a third of it.
    @Test func everyCommandSaysItsName() {
        for file in tree.files(in: "Sources/Commands") + tree.files(in: "Sources/Console") {
            for match in file.lines.joined(separator: " ").matches(of: #/CommandConfiguration\(\s*(\w+)/#) {
                #expect(match.1 == "commandName", "\(file.path): a command begins with '\(match.1)', not with its name")
            }
        }
    }

    /// Optimised tests share the program's build, which has no testable modules. Quick builds would not notice.
    @Test func testsNeedNoTestableModules() {
        let attribute = "@" + "testable"
        for file in tree.files where file.lines.contains(where: { $0.contains(attribute) }) {
            Issue.record("\(file.path) has \(attribute): give what it needs `package` access")
        }
    }

    /// Helpers that look again and again for what nothing announces, each with its reason.
    static let pollers: [String: String] = [
        "Tests/CRUSHTests/Crushtool.swift": "waits for the end of a process",
        "Tests/MessengerTests/LoopbackTests.swift": "waits for real sockets",
    ]

    /// A test that sleeps is slow when it passes and wrong when the machine is busy.
    @Test func noTestSleeps() {
        let sleep = #/Task\.sleep|Thread\.sleep|\b(u|nano)?sleep\(/#
        for file in tree.files(in: "Tests") where !file.path.hasPrefix("Tests/HouseTests/") {
            if Self.pollers[file.path] != nil { continue }
            for (number, line) in file.lines.enumerated() where line.contains("sleep") && line.contains(sleep) {
                Issue.record("\(file.path):\(number + 1) sleeps: wait for what is to happen")
            }
        }
    }
}
