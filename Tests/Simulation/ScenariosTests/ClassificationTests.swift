import Foundation
import Scenarios
import Testing

/// Each command has a plan, or `command-classes.txt` says why it needs none.
@Suite struct ClassificationTests {
    @Test func everyCommandIsPlannedOrListed() throws {
        let file = URL(filePath: #filePath).appending(path: "../../command-classes.txt").standardized
        let lines = try String(contentsOf: file, encoding: .utf8).split(separator: "\n").filter { !$0.hasPrefix("#") }
        var listed = Set(lines.flatMap { $0.split(separator: ",") }.map { $0.trimmingCharacters(in: .whitespaces) })
        for command in try CommandCatalog().all {
            let isPlanned = Set(command.arguments.map(\.name)).isSuperset(of: ["dry-run", "plan"])
            let isListed = listed.remove(command.name) != nil
            #expect(isPlanned != isListed, "\(command.name) needs either PlanOptions or a line in command-classes.txt")
        }
        #expect(listed.isEmpty, "these are no commands")
    }
}
