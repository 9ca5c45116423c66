import Authentication
import Testing
import Wire

@Suite struct CapabilityTests {
    /// Capabilities that the monitor of Ceph 16 accepts.
    @Test(arguments: [
        "allow *", "allow r", "allow w", "allow x", "allow rw", "allow rwx", "allow  rw", "allow rx", "allow all",
        "allow r, allow command \"osd blocklist\"", "allow command osd", "allow command \"osd blocklist\" with a=b",
        "allow command \"osd pool ls\" with poolname=\"x\"", "allow profile osd", "profile osd", "profile mon",
        "profile bootstrap-osd", "profile rbd", "profile rbd-read-only", "profile simple-rados-client",
        "profile role-definer", "profile rbd, allow r", "allow r;allow w", "allow r ; allow w", " allow r", "allow r ",
        "allow command \"auth get\", allow command \"auth ls\"", "allow\trw", "profile rbd,profile osd",
        "profile \"rbd\"", "profile crash", "profile=rbd", "profile = \"rbd\"", "profile read-only",
        "allow profile read-write",
    ])
    func validMonitorCapsAreAccepted(text: String) throws { try Capabilities.check(text, for: "mon") }

    /// Capabilities that it rejects, each with a word that the error must contain.
    @Test(arguments: [
        ("allow wr", "'wr'"), ("allow", "the end"), ("allow r allow w", "'allow w'"), ("allow r,", "the end"),
        ("", "the end"),
        ("*", "'*'"), ("profile rbd pool=x", "'pool=x'"), ("allow r pool=x", "'pool=x'"), ("allow -", "'-'"),
        ("Allow r", "'Allow r'"), ("allow R", "'R'"),
    ])
    func invalidMonitorCapsAreRejected(text: String, word: String) { expect(refused: text, for: "mon", naming: word) }

    @Test(arguments: [
        "allow *", "allow r", "allow x", "allow rwx", "allow wx", "allow r pool=a", "allow r pool a",
        "allow r pool=\"a b\"", "allow r pool='a b'", "allow rwx pool=a namespace=n", "allow rwx pool=a namespace n",
        "allow rwx namespace=n", "allow rwx pool=a namespace=\"\"", "allow rwx object_prefix rbd_data",
        "allow rwx pool=a object_prefix x", "allow r pool=a, allow rw pool=b", "allow r pool=a; allow rw pool=b",
        "allow class-read", "allow class-write", "allow class-read class-write", "allow r class-read",
        "allow rw class-read class-write pool=a", "allow class-read object_prefix rbd_children, allow rwx pool=a",
        "profile rbd", "profile rbd pool=a", "profile rbd pool a", "profile rbd pool=a namespace=n",
        "profile rbd pool=a,profile rbd-read-only pool=b", "profile rbd-read-only", "profile osd", "allow all",
        "allow rwx namespace=a*", "allow *  pool=a", "allow r ,allow w", "allow pool=a r", "allow pool a r",
        "allow pool=a rwx, allow r", "allow pool a namespace n rw", "profile=rbd pool=a", "profile read-only pool=a",
        "profile read-write", "allow object_prefix rbd_ rwx", "allow pool=a object_prefix rbd_ r",
    ])
    func validOSDCapsAreAccepted(text: String) throws { try Capabilities.check(text, for: "osd") }

    @Test(arguments: [
        ("allow wr", "'wr'"), ("allow xrw", "'xrw'"), ("allow", "the end"),
        ("allow rwx namespace=n pool=a", "'pool=a'"),
        ("allow rwx object_prefix=rbd_data", "'=rbd_data'"), ("allow x pool=a class-read", "'class-read'"),
        ("allow profile rbd", "'profile rbd'"), ("allow r pool=a pool=b", "'pool=b'"), ("allow rw pool=", "'='"),
        ("allow rwx auid 5", "'auid 5'"), ("allow r pool=a foo", "'foo'"), ("", "the end"),
        ("profile rbd object_prefix x", "'object_prefix x'"), ("allow pool=a r object_prefix x", "'object_prefix x'"),
        ("allow class-write class-read", "'class-read'"),
        // Ceph accepts these. Ignoring an unknown restriction would widen the grant.
        ("allow rw tag rgw data=x", "'rgw data"), ("allow rwx pool=a network 1.2.3.4/8", "'network"),
        ("allow class rbd get_id", "'class rbd"), ("profile rdb pool=vms", "'rdb'"),
    ])
    func invalidOSDCapsAreRejected(text: String, word: String) { expect(refused: text, for: "osd", naming: word) }

    private func expect(refused text: String, for service: String, naming word: String) {
        let error = #expect(throws: AuthenticationError.self) { try Capabilities.check(text, for: service) }
        #expect(error?.description.contains(word) == true, "\(error?.description ?? "")")
        // An invalid capability allows nothing.
        let nothing = Capabilities(words: [service: text])
        #expect(!nothing.allowsMonitor(.read))
        #expect(nothing.rights(in: "a").missing(.read, on: Array("x".utf8)) == .read)
    }

    @Test func serviceNameAndCapsLimitsAreChecked() {
        #expect(throws: Never.self) { try Capabilities.check("allow whatever", for: "mgr") }
        #expect(throws: AuthenticationError.self) { try Capabilities.check("allow *", for: "foo") }
        #expect(throws: AuthenticationError.self) { try Capabilities.check("allow r,\nallow w", for: "mon") }
        #expect(throws: AuthenticationError.self) {
            try Capabilities.check("allow r pool=" + String(repeating: "a", count: 4096), for: "osd")
        }
    }

    // MARK: Monitors

    @Test(
        arguments: [
            ("allow r", .read, true), ("allow r", .write, false), ("allow r, allow w", [.read, .write], true),
            ("allow rw", .execute, false), ("allow *", .all, true), ("profile rbd", .read, true),
            ("profile rbd", .write, false),
            ("profile read-only", .read, true), ("profile read-only", .write, false),
            ("profile read-write", [.read, .write], true), ("profile read-write", .execute, false),
            ("profile osd", .serve, true), ("allow rwx", .serve, false), ("profile bootstrap-osd", .read, false),
        ] as [(String, MonitorRights, Bool)])
    func monitorCapabilityGrantsExpectedRights(text: String, rights: MonitorRights, isAllowed: Bool) {
        #expect(Capabilities([.monitor: text]).allowsMonitor(rights) == isAllowed)
        #expect(!Capabilities([.osd: text]).allowsMonitor(.read), "what is said of OSDs says nothing of monitors")
    }

    @Test func commandGrantAllowsOnlyThatCommand() {
        let capabilities = Capabilities([.monitor: "profile rbd, allow command \"osd out\" with ids=3"])
        func allows(_ words: String, _ arguments: [String: String] = [:]) -> Bool {
            capabilities.allowsCommand(words, arguments, needing: [.read, .write])
        }
        #expect(allows("osd blocklist add", ["client": "x"]))
        #expect(!allows("osd blocklist rm"))
        #expect(allows("osd out", ["ids": "3"]))
        #expect(!allows("osd out", ["ids": "4"]))
        #expect(!allows("osd out"))
    }

    private func grants(_ capability: String, _ words: String, _ arguments: [String: String] = [:]) -> Bool {
        Capabilities([.monitor: capability]).allowsCommand(words, arguments, needing: .all)
    }

    /// Ceph only requires a slash and a number, which ranges also have.
    @Test func rbdProfileMayAddToBlocklist() {
        for client in ["client.ab12", "10.0.9.9:0/77", "10.0.9.9:0/0"] {
            #expect(grants("profile rbd", "osd blocklist add", ["client": client]))
        }
        #expect(grants("profile rbd", "osd blocklist range add", ["range": "10.0.9.0/24"]))
        #expect(!grants("profile rbd", "osd blocklist add", ["client": "10.0.9.9"]))
        #expect(!grants("profile rbd", "osd blocklist add", ["client": "fd00::9"]))
        #expect(!grants("profile rbd", "osd blocklist range rm", ["range": "10.0.9.0/24"]))
        #expect(!grants("profile rbd-read-only", "osd blocklist range add", ["range": "10.0.9.0/24"]))
    }

    @Test func cephBlocklistGrantCoversBlocklistCommands() {
        let all = #"allow command "osd blocklist""#, adding = all + " with blocklistop=add"
        for words in ["add", "rm", "range add", "range rm"] {
            #expect(grants(all, "osd blocklist \(words)"))
            #expect(grants(adding, "osd blocklist \(words)") == words.hasSuffix("add"))
        }
        #expect(!grants(all, "osd blocklist clear"))
    }

    @Test func roleDefinerOnlyChangesKeys() {
        #expect(grants("profile role-definer", "auth get-or-create") && grants("profile role-definer", "auth rm"))
        #expect(!grants("profile role-definer", "osd out") && !grants("profile role-definer", "config-key get"))
    }

    // MARK: OSDs

    private func missing(
        _ text: String, _ rights: OSDRights, pool: Name = "vms", namespace: String? = nil, _ object: String = "x"
    ) -> OSDRights {
        let name = Array((namespace.map { $0 + "\u{1f}" } ?? "").utf8) + Array(object.utf8)
        return Capabilities([.osd: text]).rights(in: pool).missing(rights, on: name)
    }

    @Test func grantsAreLimitedByPoolNamespaceAndPrefix() {
        #expect(missing("allow rw pool=vms", [.read, .write]) == [])
        #expect(missing("allow rw pool=vms", [.read, .write], pool: "other") == [.read, .write])
        #expect(missing("allow rw pool=vms", [.write, .classWrite]) == .classWrite)
        #expect(missing("allow r, allow w pool=vms", [.read, .write]) == [])
        #expect(missing("allow r, allow w pool=vms", [.read, .write], pool: "other") == .write)
        let tenant = "allow rwx pool=vms namespace=a"
        #expect(missing(tenant, .write, namespace: "a") == [])
        #expect(missing(tenant, .write, namespace: "b") == .write)
        #expect(missing(tenant, .write, namespace: "ab") == .write)
        #expect(missing(tenant, .write) == .write)
        #expect(missing("allow rwx pool=vms namespace=\"\"", .write) == [])
        #expect(missing("allow rwx pool=vms namespace=\"\"", .write, namespace: "a") == .write)
        #expect(missing("allow rwx namespace=a*", .write, namespace: "ab") == [])
        #expect(missing("allow r object_prefix rbd_", .read, namespace: "n", "rbd_data.1") == [])
        #expect(missing("allow r object_prefix rbd_", .read, "x") == .read)
    }

    /// S3 pools contain the secrets of all S3 users.
    @Test func rbdProfilesExcludeS3Pools() {
        func missing(_ text: String) -> OSDRights {
            Capabilities([.osd: text]).rights(in: "s3.index", for: "s3").missing(.read, on: Array("rbd_info".utf8))
        }
        for text in ["profile rbd", "profile rbd-read-only", "profile rbd namespace=\"\""] {
            #expect(missing(text) == .read, "\(text)")
        }
        for text in ["allow r", "profile rbd pool=s3.index", "profile read-only"] {
            #expect(missing(text) == [], "\(text)")
        }
    }

    @Test func profilesGrantExpectedOSDRights() {
        let user = "profile rbd pool=vms, profile rbd-read-only pool=images"
        #expect(missing(user, [.read, .write, .classRead, .classWrite]) == [])
        #expect(missing(user, .administer) == .administer)
        #expect(missing(user, [.read, .register, .classRead], pool: "images") == [])
        #expect(missing(user, [.write, .classWrite], pool: "images") == [.write, .classWrite])
        #expect(missing(user, .read, pool: "other") == .read)
        #expect(missing(user, [.read, .classRead], pool: "other", "rbd_children") == .read)
        // A tenant reads what belongs to the pool, and writes only in its namespace.
        let tenant = "profile rbd pool=vms namespace=a"
        #expect(missing(tenant, .read, "rbd_info") == [])
        #expect(missing(tenant, .write, "rbd_info") == .write)
        #expect(missing(tenant, .read, "rbd_directory") == .read)
        #expect(missing(tenant, .write, namespace: "a", "rbd_info") == [])
        // Ceph keyrings use these profiles for monitors, and by mistake for OSDs, where they grant nothing.
        for name in ["osd", "mon"] { #expect(missing("profile \(name)", .read, pool: "any") == .read) }
        #expect(missing("profile read-only pool=vms", [.read, .write]) == .write)
        #expect(missing("profile read-write", [.read, .write, .classRead]) == .classRead)
        #expect(missing("allow pool=vms object_prefix rbd_ r", .read, "rbd_info") == [])
        #expect(missing("allow pool=vms object_prefix rbd_ r", .read, "x") == .read)
    }
}
