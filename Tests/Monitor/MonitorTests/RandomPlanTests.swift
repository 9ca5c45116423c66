import Authentication
import ClusterMap
import Glibc
import Monitor
import Protocol
import Testing
import Wire

/// Random commands, each after its dry run. An inventory that knows nothing of plans says what has really gone.
@Suite struct RandomPlanTests {
    private typealias Command = (words: String, arguments: [String: String])

    private func command(_ random: inout SplitMix) -> Command {
        func one(_ choices: String...) -> String { choices[Int.random(in: choices.indices, using: &random)] }
        let (pool, osd, key) = (one("a", "b", "c"), one("0", "1", "2", "3", "4"), one("client.x", "client.y", "osd.1"))
        let (name, sure) = (one("m", "n"), "yes-i-really-mean-it")
        let caps = ["entity": key, "caps mon": "allow r", "caps osd": "allow \(one("r", "rw")) pool=\(pool)"]
        let setting = ["who": "global", "name": "mon_osd_down_out_interval", "value": one("100", "200")]
        let all: [Command] = [
            ("osd pool create", ["pool": pool, "pg_num": "2", "size": one("2", "3")]),
            ("osd pool create", ["pool": pool, "pg_num": "2"]),
            ("osd pool delete", ["pool": pool, "pool2": pool, "yes-i-really-really-mean-it": "true"]),
            ("osd pool rename", ["srcpool": pool, "destpool": one("a", "b", "c")]),
            ("osd pool set", ["pool": pool, "var": one("size", "min_size", "pg_num"), "val": one("2", "3")]),
            ("osd pool set", ["pool": pool, "var": "nopgchange", "val": one("true", "false")]),
            ("osd pool set-quota", ["pool": pool, "field": "max_objects", "val": one("0", "5")]),
            (one("osd out", "osd in", "osd down"), ["ids": osd]),
            (one("osd down", "osd rm", "osd lost"), ["ids": one("3", "4"), sure: "true"]),
            ("osd set-group", ["ids": "host\(osd)", "set": one("true", "false")]),
            (one("osd set", "osd unset"), ["key": one("noout", "pause")]),
            (one("osd blocklist add", "osd blocklist rm"), ["addr": "10.0.0.\(osd)"]),
            ("osd crush add-bucket", ["name": name, "type": "rack"]), ("osd crush rm", ["name": name]),
            ("osd crush rule create-replicated", ["name": name, "root": "default", "type": "osd"]),
            ("osd crush rule rm", ["name": name]),
            ("osd erasure-code-profile set", ["name": name, "profile": "k=2 m=1"]),
            ("osd erasure-code-profile rm", ["name": name]),
            ("auth get-or-create", caps), ("auth caps", caps), (one("auth rm", "auth rotate"), ["entity": key]),
            ("config set", setting), ("config rm", setting),
            ("config-key set", ["key": name, "val": one("1", "2")]), ("config-key rm", ["key": name]),
            ("fs volume create", ["vol_name": name]), ("fs volume rm", ["vol_name": name, sure: "true"]),
        ]
        return all[Int.random(in: all.indices, using: &random)]
    }

    /// Everything that can be lost, as `kind name`, with what identifies it.
    private func inventory(_ world: World) -> [String: String] {
        let (map, records) = (world.map, world.core.records)
        var all: [String: String] = [:]
        for pool in map.poolsInOrder { all["pool \(pool.id.rawValue)"] = "" }
        for (osd, record) in map.osdsInOrder { all["osd \(osd)"] = "\(record.uuid)" }
        for bucket in map.crush.buckets { all["bucket \(bucket.name)"] = "" }
        for rule in map.crush.rules { all["rule \(rule.name)"] = "" }
        for entry in records.entities { all["key \(entry.name)"] = entry.secret?.text }
        for fileSystem in records.fileSystems { all["file-system \(fileSystem.name)"] = "\(fileSystem.id)" }
        for setting in records.settings { all["setting \(setting.name)/\(setting.target)"] = "" }
        for (key, value) in records.withPrefix(Bytes("key/")) { all["value \(String(key))"] = String(value) }
        for (key, _) in records.withPrefix(Bytes("erasure-profile/")) { all["erasure-profile \(String(key))"] = "" }
        return all
    }

    /// The map and the records, without what every epoch changes.
    private func state(_ world: World) -> (Bytes, [RecordChange]) {
        var map = world.map
        map.epoch = Epoch(1)
        return (map.encoded, world.core.records.all.filter { !String($0.key).hasPrefix("log/") })
    }

    @Test(arguments: 1...3 as ClosedRange<UInt64>) func planEqualsWhatHappens(seed: UInt64) throws {
        let (world, _) = try World.hosts([[10], [10], [10], [10], [10]])
        for (name, value) in [("osd_pool_default_pg_num", "2"), ("mon_level_delay", "0")] {
            _ = try world.run("config set", ["who": "global", "name": name, "value": value])
        }
        world.advance(ClusterView.countTimeout)
        var (random, lostKinds, plans) = (SplitMix(state: seed), Set<String>(), 0)
        for step in 0..<300 {
            let (words, arguments) = command(&random), context: Comment = "step \(step): \(words) \(arguments)"
            let (epoch, before, had) = (world.map.epoch, state(world), inventory(world))
            let dryRun = try world.run("plan " + words, PlanRequest(isDryRun: true).adding(to: arguments))
            try #require(world.map.epoch == epoch && state(world) == before, context)
            guard dryRun.errno == 0 else {
                let refusal = try world.run(words, arguments)
                try #require((refusal.errno, refusal.message) == (dryRun.errno, dryRun.message), context)
                continue
            }
            let plan = try Plan(json: dryRun.output), other = Plan("other", targets: [], losses: [])
            try #require(try world.run(words, arguments, expecting: other).errno == ESTALE, context)
            try #require(world.map.epoch == epoch, context)
            try #require(try world.run(words, arguments, expecting: plan).errno == 0, context)

            let has = inventory(world), gone = Set(had.filter { has[$0.key] != $0.value }.keys)
            let losses = plan.losses.filter { !["rights", "writes"].contains($0.kind) }
            try #require(Set(losses.map { "\($0.kind) \($0.kind == "pool" ? $0.id : $0.name.text)" }) == gone, context)
            try #require(plan.targets.isEmpty == (state(world) == before), context)
            if !plan.losses.isEmpty {
                try #require(world.core.records.log(.audit).last?.text.hasSuffix(plan.summary) == true, context)
            }
            lostKinds.formUnion(plan.losses.map(\.kind))
            plans += 1
        }
        #expect(plans > 150 && lostKinds.count >= 8, "\(plans) plans have lost \(lostKinds)")
    }
}
