import Dashboard
import JSONTree
import Reports
import Testing
import Wire

@Suite struct OpenAPITests {
    private struct Sample: Report {
        enum State: String, Codable, CaseIterable { case up, down }
        let poolID: UInt64
        let names: [Name]
        let lastState: State?
        let loads: [String: Double]
    }

    @Test func schemaFollowsTheType() {
        let expected = """
            {"type":"object","properties":{"pool_id":{"type":"integer"},\
            "names":{"type":"array","items":{"type":"string"}},"last_state":{"enum":["up","down"]},\
            "loads":{"type":"object","additionalProperties":{"type":"number"}}},"required":["pool_id","names","loads"]}
            """
        #expect(SchemaProbe.schema(of: Sample.self).json == expected)
    }

    @Test func everyReplyIsDescribed() {
        enum Unlisted: String, Codable { case one }
        #expect(SchemaProbe.schema(of: [Unlisted].self).json.contains(SchemaProbe.unknown))
        let parts = String(OpenAPI.document).split(separator: SchemaProbe.unknown)
        #expect(parts.dropLast().map { $0.suffix(200) } == [])
    }
}
