import Testing

/// A type has one job. Its extensions count towards its size, because they share its state.
@Suite struct TypeSizeTests {
    private static let limit = 1500

    /// The types above the limit, by area and name. Lower a ceiling when its type shrinks, and never raise one.
    private static let ceilings = [
        "OSD/ObjectStore": 2200,
        "Block/Image": 2050,
        "Monitor/MonitorCore": 1950,
        "Monitor/ClusterView": 1900,
        "S3/S3Call": 1900,
        "OSD/OSDCore": 1550,
    ]

    /// The lines of each top-level type and its extensions. The formatter closes them in the first column.
    private func sizes(in lines: [Substring]) -> [String: Int] {
        let keywords: Set<Substring> = ["actor", "class", "enum", "extension", "struct"]
        var sizes: [String: Int] = [:]
        var current: String?
        for line in lines {
            let isTopLevel = line.first.map { $0 != " " && $0 != "/" } ?? false
            if isTopLevel, current == nil {
                let name = line.split(separator: " ").drop { !keywords.contains($0) }.dropFirst().first
                current = name.map { String($0.prefix { $0 != ":" && $0 != "<" }) }
            }
            if let current { sizes[current, default: 0] += 1 }
            if isTopLevel, line.last == "}" { current = nil }
        }
        return sizes
    }

    @Test func extensionsAndNestedTypesCount() {
        let text = "/// A class of things.\nfinal class A<T>: B {\n    struct C {}\n}\nextension A: D {}\nenum E {\n}"
        #expect(sizes(in: text.split(separator: "\n")) == ["A": 4, "E": 2])
    }

    @Test func typesStayWithinTheirLimits() throws {
        var totals: [String: Int] = [:]
        for file in try SourceTree.shared.get().files(in: "Sources") {
            let area = file.path.split(separator: "/")[1]
            for (name, count) in sizes(in: file.lines) { totals["\(area)/\(name)", default: 0] += count }
        }
        for (name, count) in totals {
            #expect(count < Self.ceilings[name] ?? Self.limit, "\(name) has \(count) lines: move a job into a new type")
        }
        for (name, ceiling) in Self.ceilings {
            #expect(
                totals[name, default: 0] >= max(Self.limit, ceiling - 200), "lower or remove the ceiling of \(name)")
        }
    }
}
