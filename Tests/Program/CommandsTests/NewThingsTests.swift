import CommandSupport
import ImageCommands
import RBD
import Testing

/// Creating images and pools with the arguments that scripts pass to `rbd` and `ceph`.
@Suite struct NewThingsTests {
    @Test func imageOptionsAreParsedAsInRBD() throws {
        let image = try NewImage(
            size: "30Gi", order: 16, features: ["layering,exclusive-lock", "deep-flatten"], stripeUnit: "64K",
            stripeCount: 1)
        #expect(image.size.rawValue == 30 << 30 && image.options.order == 16)
        #expect(try NewImage(size: "1024").size.rawValue == 1 << 30)
        #expect(try NewImage(size: "1", objectSize: "4M", order: 22).options.order == 22)
    }

    @Test func invalidImageOptionsAreRejected() {
        func refusal(_ body: () throws -> NewImage) -> String {
            let error = #expect(throws: CommandError.self) { try body() }
            #expect(error?.errno == 22)
            return error?.description ?? ""
        }
        #expect(refusal { try NewImage(size: "1.5G") }.contains("'1.5G'"))
        #expect(refusal { try NewImage(size: "1", format: 1) }.contains("give 2"))
        #expect(refusal { try NewImage(size: "1", features: ["layering", "journaling"]) }.contains("not supported"))
        #expect(refusal { try NewImage(size: "1", features: ["laering"]) }.contains("not known"))
        #expect(refusal { try NewImage(size: "1", order: 26) }.contains("12"))
        #expect(refusal { try NewImage(size: "1", objectSize: "8M", order: 22) }.contains("--order"))
        #expect(refusal { try NewImage(size: "1", stripeUnit: "3K", stripeCount: 4) }.contains("stripe unit"))
        #expect(refusal { try NewImage(size: "1", stripeUnit: "8M", stripeCount: 4) }.contains("4194304"))
        #expect(refusal { try NewImage(size: "1", stripeUnit: "64K", stripeCount: 0) }.contains("stripe count"))
        #expect(refusal { try NewImage(size: "1", stripeCount: 4) }.contains("--stripe-unit"))
        #expect(refusal { try NewImage(size: "1", stripeUnit: "64K") }.contains("striped"))
    }

    @Test func imageIsNamedBySpecOrByOptions() throws {
        #expect(try ImageSpec(spec: "vms/a@b").description == "vms/a@b")
        #expect(try ImageSpec(spec: "a", pool: "vms", namespace: "").description == "vms/a")
        #expect(try ImageSpec(spec: nil, pool: "vms", image: "a", snapshot: "b").description == "vms/a@b")
        #expect(throws: CommandError.self) { try ImageSpec(spec: nil) }
        #expect(throws: CommandError.self) { try ImageSpec(spec: "a", image: "b") }
        #expect(throws: CommandError.self) { try ImageSpec(spec: "a@b", snapshot: "c") }
        #expect(try ImageSpec(spec: "a", namespace: "n").description == "rbd/n/a")
    }

    @Test func poolArgumentsAreParsedAsInCeph() throws {
        func asked(_ words: String) throws -> [String: String] {
            try typed("osd pool create p \(words)").arguments.filter { $0.key != "pool" }
        }
        #expect(try asked("").isEmpty)
        for words in ["32", "32 32"] { #expect(try asked(words) == ["pg_num": "32"]) }
        // The monitor needs the type to refuse it for an existing pool of the other kind.
        for words in ["32 replicated", "32 32 replicated"] {
            #expect(try asked(words) == ["pg_num": "32", "pool_type": "replicated"])
        }
        #expect(try asked("replicated fast") == ["rule": "fast", "pool_type": "replicated"])
        #expect(try asked("32 32 replicated fast") == ["pg_num": "32", "rule": "fast", "pool_type": "replicated"])
        for words in ["fast", "--rule fast"] { #expect(try asked(words) == ["rule": "fast"]) }
        for words in ["32 fast", "32 --rule fast", "fast --pg-num 32"] {
            #expect(try asked(words) == ["pg_num": "32", "rule": "fast"])
        }
    }

    @Test(arguments: [
        ("32 16", "pgp_num"), ("32 32 erasure p fast x", "PROFILE"), ("99999999999", "99999999999"),
        ("32 32 replicated fast x", "'x'"), ("32 --pg-num 32", "twice"), ("fast --rule fast", "twice"),
    ]) func invalidPoolArgumentsAreRejected(words: String, reason: String) throws {
        let command = try typed("osd pool create p \(words)")
        let error = #expect(throws: (any Error).self) { try command.arguments }
        #expect(error.map { "\($0)".contains(reason) } == true)
    }
}
