import Foundation
import Testing

/// The link names that `udev/nacre-device-name` gives images under `/dev/nacre`.
@Suite struct DeviceNameTests {
    private static let script = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        .deletingLastPathComponent().deletingLastPathComponent().appendingPathComponent("udev/nacre-device-name").path

    /// Images whose names are used verbatim. Their links must stay the same.
    private static let plain = [
        "rbd/vm1", "rbd/team/vm1", "rbd/vm1@before", "r-b_d/a+b.c:d=e#f", "rbd/Zürich", "rbd/東京", "rbd/\u{1f41a}",
        "rbd/-part", "rbd/...",
    ]
    /// Images whose links could collide if udev sanitized their names.
    private static let odd = [
        "rbd/a(1)", "rbd/a[1]", "rbd/a_1_", "rbd/a\\x281\\x29", "rbd/50%", "rbd/50_", "rbd/50\\x25", "rbd/b c",
        "rbd/b\\x20c", "rbd/b_c",
        "rbd/b  c", "rbd/b c ", " rbd/b c", "rbd/\\", "rbd/\\x", "rbd/\\x5c", "rbd/_", "rbd/.", "rbd/..", "../sda",
        "rbd/\\x2e", "rbd/vm",
        "rbd/vm-part1", "rbd/vm\\x2dpart1", "rbd/vm-part1-part1", "rbd/vm-part12", "rbd/vm-part1@s", "rbd/vm@s-part1",
        "rbd/$a", "rbd/`a`",
        "rbd/\"a\"", "rbd/'a'", "rbd/a,b", "rbd/a;b", "rbd/~", "rbd/\(sign(0xffff))", "rbd/\(sign(0xfdd0))",
        "rbd/\(sign(0x1fffe))",
        "rbd/___", "rbd/e\u{301}",
        "rbd/\u{e9}", "rbd/\u{3000}", "rbd/\u{a0}",
    ]

    /// A noncharacter, which Swift does not allow in a literal.
    private static func sign(_ value: UInt32) -> Character { Character(UnicodeScalar(value) ?? "?") }

    /// The script's output for each image, on fake sysfs devices: the link by identity and the link by name.
    private func words(for exports: [String]) throws -> [[Substring]] {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("nacre-names-\(UUID())")
        defer { try? FileManager.default.removeItem(at: folder) }
        for (number, export) in exports.enumerated() {
            let device = folder.appendingPathComponent("nbd\(number)")
            try FileManager.default.createDirectory(at: device, withIntermediateDirectories: true)
            try Data().write(to: device.appendingPathComponent("pid"))
            try Data(
                "nacre1 f.1.\(number) /run/nacre/nbd.sock \(export)\(number % 2 == 0 ? "" : "@@device=1f,attachment=2")\n"
                    .utf8
            )
            .write(to: device.appendingPathComponent("backend"))
        }
        let process = Process()
        process.executableURL = URL(fileURLWithPath: "/bin/sh")
        let loop = "n=0; while [ $n -lt $3 ]; do sh \"$1\" nbd$n \"$2\" || echo failed; n=$((n + 1)); done"
        process.arguments = ["-c", loop, "sh", Self.script, folder.path, "\(exports.count)"]
        let output = Pipe()
        process.standardOutput = output
        try process.run()
        let text = String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
        process.waitUntilExit()
        let lines = text.split(separator: "\n")
        try #require(lines.count == exports.count, "\(text)")
        return lines.map { $0.split(separator: " ", omittingEmptySubsequences: false) }
    }

    /// A name as udev sanitizes it: unsupported characters become `_`.
    private func written(_ name: Substring) -> String {
        var text = ""
        let scalars = Array(name.unicodeScalars)
        for (index, scalar) in scalars.enumerated() {
            let isKept =
                if scalar.isASCII {
                    scalar.properties.isAlphabetic || ("0"..."9").contains(scalar)
                        || "#+-.:=@_/".unicodeScalars.contains(scalar)
                        || scalar == "\\" && index + 1 < scalars.count && scalars[index + 1] == "x"
                } else {
                    !(0xfdd0...0xfdef).contains(scalar.value) && scalar.value & 0xfffe != 0xfffe
                }
            text.unicodeScalars.append(isKept ? scalar : "_")
        }
        return text
    }

    @Test func everyImageAndPartitionHasUniqueLink() throws {
        let exports = Self.plain + Self.odd
        var links: [[UInt8]: String] = [:]
        for (number, (export, words)) in try zip(exports, words(for: exports)).enumerated() {
            try #require(words.count == 2 && words[0] == "f.1.\(number)", "\(export): \(words)")
            #expect(written(words[1]) == String(words[1]), "udev changes it")
            #expect(!words[1].split(separator: "/").contains { $0 == "." || $0 == ".." }, "\(export) leads elsewhere")
            if number < Self.plain.count { #expect(words[1] == export) }
            for part in ["", "-part1", "-part12"] {
                let other = links.updateValue(export + part, forKey: Array((words[1] + part).utf8))
                #expect(other == nil, "\(export)\(part) has the name of \(other ?? "")")
            }
        }
    }

    @Test func overlongNameGetsOnlyIdentityLink() throws {
        let long = "rbd/" + String(repeating: "(", count: 250)
        #expect(try words(for: [long, "rbd/a"]).map(\.count) == [1, 2])
    }
}
