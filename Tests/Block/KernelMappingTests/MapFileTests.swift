import KernelMapping
import Testing

@Suite struct MapFileTests {
    @Test func linesAreParsedIntoEntries() throws {
        let file = try MapFile(
            """
            # what this host needs
            vm1
            \tfast/data@monday   ro,reattach-timeout=60 # of the week

            """)
        #expect(file.entries.map(\.spec) == ["vm1", "fast/data@monday"])
        #expect(file.entries.map(\.options) == ["", "ro,reattach-timeout=60"])
        #expect(file.entries.map(\.line) == [2, 3])
    }

    @Test func errorReportsInvalidLine() {
        #expect { _ = try MapFile("vm1\nvm2 ro rw") } throws: { ($0 as? MapFile.LineError)?.line == 2 }
        #expect { _ = try MapFile("vm1\n\nvm1 ro") } throws: { ($0 as? MapFile.LineError)?.line == 3 }
    }
}
