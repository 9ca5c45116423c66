import Testing

/// Rules for source files that a program can check.
@Suite struct SourceTests {
    private let tree: SourceTree

    init() throws { tree = try SourceTree.shared.get() }

    @Test func filesHaveAtMost700Lines() {
        for file in tree.files {
            #expect(file.lines.count <= 700, "\(file.path) has \(file.lines.count) lines: split it by topic")
        }
    }

    @Test func onlyCommandsPrint() {
        let printing: Set<String> = ["CommandSupport", "Commands", "Console", "ImageCommands", "S3Commands", "nacre"]
        for file in tree.files(in: "Sources") {
            guard let module = file.module, !printing.contains(module) else { continue }
            for (number, line) in file.lines.enumerated()
            where line.contains("print(") && line.contains(#/(^|[^\w.`])print\(/#) {
                Issue.record("\(file.path):\(number + 1) prints: log the text or return it")
            }
        }
    }

    /// The modules outside the libraries and off the data path, in addition to the area Monitor.
    private static let packageModules: Set<String> = [
        "BackupCommands", "BackupFormat", "Backups", "BuiltInClasses", "CSICommands", "CSIController", "CSINode",
        "CSISupervisor", "CSIVolumes", "CSIWire", "CephClasses", "CephImport", "ClassLoader", "CommandSupport",
        "Commands", "Console",
        "Daemons",
        "Dashboard", "DashboardCommands", "DashboardServer", "DashboardViews", "GRPC", "ImageCommands", "KernelMapping",
        "PageFiles", "Reports", "S3Commands", "StoreCheck", "Viewers",
    ]

    /// Only the libraries and the data path need `public`.
    @Test func otherModulesHaveNothingPublic() {
        let names = Self.packageModules.union(tree.modules.filter { $0.area == "Monitor" }.map(\.name))
        #expect(names.allSatisfy { tree[$0] != nil })
        #expect(names.isDisjoint(with: tree.allDependencies(of: "RBD")))
        let declaration = #/^\s*(@?\w+(\(\w+\))? )*public\b/#
        #expect("    @inlinable public init()".contains(declaration) && !"/// A public key.".contains(declaration))
        let found = tree.files.filter { file in
            names.contains(file.module ?? "")
                && file.lines.contains { $0.contains("public") && $0.contains(declaration) }
        }
        // A public type conforms to a public protocol there.
        #expect(found.map(\.path) == ["Sources/Cluster/Reports/Name+Argument.swift"], "use `package`")
    }

    /// Files in which such a declaration is not a name, each with what it is.
    static let namesAsText: [String: String] = [
        "Sources/Block/ImageEngine/RBDError.swift": "the words of a message",
        "Sources/Block/ImageEngine/Cloning/ImageStore+Layers.swift": "the words of a message",
        "Sources/Program/Commands/Cluster/PGReports.swift": "the number of a snapshot",
        "Sources/Cluster/Reports/ServiceReport.swift": "the spec of an image",
        "Sources/Block/BackupScheduling/BackupJob.swift": "the spec of an image",
        "Sources/Block/BackupScheduling/BackupStatusScan.swift": "the spec of an image",
        "Sources/Cluster/Reports/DaemonReport.swift": "the spec of an image",
        "Sources/Monitor/MonitorCommands/Commands/NVMeCommands.swift": "the spec of an image",
        "Sources/Block/ImageCommands/Naming.swift": "the spec of an image",
        "Sources/Block/ImageCommands/Mirror/MirrorScheduleCommands.swift": "the spec of an image",
        "Sources/Block/ImageCommands/Images/RBDCommands.swift": "the spec of an image",
        "Sources/Block/ImageCommands/Schedules/ScheduleTarget.swift": "the spec of an image",
        "Sources/Monitor/MonitorCommands/Reports/GatewayReports.swift": "the spec of an image",
        "Sources/Cluster/Protocol/Monitoring/GatewayReport.swift": "the spec of an image",
    ]

    /// Strings that look the same are equal, so a comparison could take one pool or image for another. Names in CRUSH, and
    /// so those of hosts, are ASCII and may be strings.
    @Test func userChosenNamesAreNotStrings() {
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
        #expect(found == Set(Self.namesAsText.keys), "remove outdated files from the list")
    }

    /// Deriving a command's name from its type takes 0.1 ms. For all commands, that would be a third of the program's start.
    @Test func everyCommandDeclaresItsName() {
        let modules: Set<String?> = [
            "BackupCommands", "CSICommands", "Commands", "Console", "DashboardCommands", "ImageCommands", "S3Commands",
        ]
        for file in tree.files where modules.contains(file.module) {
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

    /// Helpers that must poll, each with its reason.
    static let pollers: [String: String] = [
        "Tests/Cluster/CRUSHTests/Crushtool.swift": "waits for the end of a process",
        "Tests/Cluster/MessengerTests/LoopbackTests.swift": "waits for real sockets",
    ]

    /// A test that sleeps is slow when it passes and wrong when the machine is busy.
    @Test func noTestSleeps() {
        let sleep = #/Task\.sleep|Thread\.sleep|\b(u|nano)?sleep\(/#
        for file in tree.files(in: "Tests") where !["ArchitectureTests", "store-crash-test"].contains(file.module) {
            if Self.pollers[file.path] != nil { continue }
            for (number, line) in file.lines.enumerated() where line.contains("sleep") && line.contains(sleep) {
                Issue.record("\(file.path):\(number + 1) sleeps: wait for the condition")
            }
        }
    }
}
