import Conditions
import Console
import Testing

/// A command finds the same target however it is named. Names can repeat across pools and namespaces, so each form must
/// resolve as `rbd help COMMAND` and Ceph's documentation describe.
@Suite struct NamingTests {
    /// The kind of target that a command takes.
    enum Subject {
        case nothing
        /// The value holds the other arguments that the command needs.
        case image(String = "")
        case snapshot(String = "")
        /// A snapshot is required.
        case onlySnapshot
        /// An image in the trash, by its id.
        case id
        case place
        /// A pool, namespace, image or group.
        case scheduled(String = "")
        /// A pool or namespace, or all of them if none is named.
        case placeOrAll(String = "")
        case pool
        /// A pool that can only be given as the first argument.
        case poolWord(String)
        case group(String = "")
        /// An image or snapshot, and a new image.
        case copy
        /// An image or group that is renamed in place.
        case renaming(option: String)
        case member
        /// A file, and a new image.
        case newImage
    }

    /// Every command of `rbd`.
    static let subjects: [String: Subject] = [
        "create": .image("--size 1"), "ls": .place, "info": .snapshot(), "status": .image(),
        "resize": .image("--size 1"),
        "rm": .image(), "snap create": .snapshot(), "snap ls": .image(), "snap rm": .onlySnapshot,
        "snap purge": .image(), "snap schedule add": .scheduled("1h --keep 24h"), "snap schedule ls": .scheduled(),
        "snap schedule rm": .scheduled(), "snap schedule status": .scheduled(),
        "snap rollback": .snapshot(), "snap protect": .onlySnapshot, "snap unprotect": .onlySnapshot,
        "snap rename": .renaming(option: "--dest"), "snap limit set": .image("--limit 1"), "snap limit clear": .image(),
        "attachment ls": .image(), "attachment add": .image("H"), "attachment rm": .image("H"),
        "attachment require": .image(), "disconnect": .image("C"),
        "lock ls": .image(), "lock add": .image("L"), "lock rm": .image("L client.1"), "pool init": .pool,
        "pool stats": .place, "clone": .copy, "children": .snapshot(), "flatten": .image(), "export": .snapshot("F"),
        "import": .newImage, "export-diff": .snapshot("F"), "import-diff": .image("--path F"), "merge-diff": .nothing,
        "cp": .copy, "deep cp": .copy, "du": .snapshot(), "diff": .snapshot(), "sparsify": .image(),
        "bench": .image("--io-type read"), "bench-write": .image(), "rename": .renaming(option: "--dest"),
        "feature enable": .image("layering"), "feature disable": .image("layering"), "object-map check": .snapshot(),
        "object-map rebuild": .snapshot(), "persistent-cache flush": .snapshot(),
        "persistent-cache invalidate": .snapshot(), "mirror pool info": .place, "mirror pool status": .place,
        "mirror pool disable": .place, "mirror pool demote": .place, "mirror pool promote": .place,
        "mirror pool resync": .place,
        "mirror pool enable": .poolWord("image"), "mirror pool witness": .poolWord("F"),
        "mirror pool resume": .poolWord("--site-is-off s"),
        "mirror pool peer bootstrap create": .pool, "mirror pool peer bootstrap import": .poolWord("F"),
        "mirror pool peer remove": .poolWord("s"),
        "mirror image enable": .image("snapshot"), "mirror image disable": .image(), "mirror image status": .image(),
        "mirror image snapshot": .image(),
        "mirror image demote": .image(), "mirror image promote": .image(), "mirror image resync": .image(),
        "mirror image export": .image("F"), "mirror image import": .poolWord("F"),
        "mirror snapshot schedule add": .placeOrAll("5m"), "mirror snapshot schedule ls": .placeOrAll(),
        "mirror snapshot schedule rm": .placeOrAll(), "mirror snapshot schedule status": .placeOrAll(),
        "mirror witness token": .nothing, "mirror pool mirror": .nothing,
        "mirror mirror": .nothing, "journal": .nothing, "encryption": .nothing, "perf image iostat": .placeOrAll(),
        "perf image iotop": .placeOrAll(), "trash mv": .image(), "trash ls": .place, "trash rm": .id,
        "trash restore": .id, "trash purge": .place, "trash purge-schedule add": .placeOrAll("1d"),
        "trash purge-schedule ls": .placeOrAll(), "trash purge-schedule rm": .placeOrAll("1d"),
        "trash purge-schedule status": .placeOrAll(), "namespace create": .place, "namespace ls": .pool,
        "namespace rm": .place, "image-meta list": .image(), "image-meta get": .image("k"),
        "image-meta set": .image("k v"), "image-meta remove": .image("k"), "config global list": .nothing,
        "config global get": .nothing, "config global set": .nothing, "config global remove": .nothing,
        "config pool list": .poolWord(""), "config pool get": .poolWord("k"), "config pool set": .poolWord("k v"),
        "config pool remove": .poolWord("k"), "config image list": .image(), "config image get": .image("k"),
        "config image set": .image("k v"), "config image remove": .image("k"), "migration prepare": .copy,
        "migration execute": .image(), "migration commit": .image(), "migration abort": .image(),
        "group create": .group(), "group ls": .place, "group rm": .group(),
        "group rename": .renaming(option: "--dest-group"), "group image add": .member, "group image ls": .group(),
        "group image rm": .member, "group snap create": .group("--snap s"), "group snap ls": .group(),
        "group snap rm": .group("--snap s"), "group snap rename": .group("--snap s t"),
        "group snap rollback": .group("--snap s"), "watch": .image(), "device map": .snapshot(),
        "device unmap": .snapshot(), "device list": .nothing, "device attach": .snapshot("--device /dev/nbd0"),
        "device detach": .nothing, "device resize": .nothing, "device keep": .nothing, "map": .snapshot(),
        "unmap": .snapshot(), "showmapped": .nothing, "task list": .nothing, "task cancel": .nothing,
        "task add flatten": .image(), "task add remove": .image(), "task add trash remove": .id,
        "task add migration execute": .image(), "task add migration commit": .image(),
        "task add migration abort": .image(), "move-in": .nothing,
    ]

    /// Ways to name the image `a` in the namespace `ns` of the pool `p2`. `NAME` stands for the option that takes the
    /// name.
    private static let named = [
        "p2/ns/a", "a -p p2 --namespace ns", "--pool=p2 --namespace=ns NAME a",
        // The spec and the options complement each other, and the spec takes precedence.
        "p2/a --namespace ns", "NAME p2/a --namespace ns", "p2/ns/a --pool rbd --namespace other",
    ]

    private func expect(
        _ command: String, _ form: String, are targets: [String], environment: [String: String] = [:],
        _ location: SourceLocation = #_sourceLocation
    ) {
        let line = "\(command) \(form)"
        do {
            let found = try Program.targets(of: words(line), environment: environment)
            #expect(found == targets, "rbd \(line)", sourceLocation: location)
        } catch {
            Issue.record("rbd \(line): \(error)", sourceLocation: location)
        }
    }

    private func words(_ line: String) -> [String] {
        line.split(separator: " ").map { $0 == "''" ? "" : String($0) }
    }

    private func refuse(_ command: String, _ form: String, _ location: SourceLocation = #_sourceLocation) {
        #expect(throws: (any Error).self, "rbd \(command) \(form)", sourceLocation: location) {
            try Program.targets(of: words("\(command) \(form)"))
        }
    }

    @Test func everyCommandIsCovered() {
        #expect(Set(Program.imageCommands) == Set(Self.subjects.keys))
        #expect(Program.imageCommands.count == Self.subjects.count, "two commands have one name")
    }

    @Test(.whenOptimised, arguments: subjects.keys.sorted()) func namesResolveToTargets(by command: String) throws {
        let subject = try #require(Self.subjects[command])
        let line = command.replacing("purge-schedule", with: "purge schedule")
        switch subject {
        case .nothing: break
        case .image(let rest): check(line, rest, "--image")
        case .group(let rest): check(line, rest, "--group", rest.contains("--snap") ? "@s" : "")
        case .snapshot(let rest):
            check(line, rest, "--image")
            try checkSnapshots(line, rest)
        case .onlySnapshot:
            try checkSnapshots(line, "")
            refuse(line, "a")
        case .id:
            check(line, "", "--image-id")
        case .place:
            checkPlaces(line, "")
            for form in ["p2/ns", "p2 --namespace ns", "p2/ns -p p2", "p2/ns --namespace ns"] {
                expect(line, form, are: ["p2/ns"])
            }
            expect(line, "", are: ["rbd"])
            for form in ["p2 --pool rbd", "rbd -p p2", "p2/ns --namespace other"] { refuse(line, form) }
        case .placeOrAll(let rest):
            checkPlaces(line, rest)
            expect(line, rest, are: ["all"])
        case .scheduled(let rest):
            expect(line, "\(rest) --image a -p p2 --namespace ns", are: ["p2/ns/a"])
            expect(line, "\(rest) --image p2/a", are: ["p2/a"])
            expect(line, "\(rest) --pool p2 --group g", are: ["p2/g"])
            expect(line, "\(rest) --pool p2 --namespace ns", are: ["p2/ns"])
            expect(line, rest, are: ["all"])
            for form in ["--image a --group g", "--image a@s"] { refuse(line, "\(rest) \(form)") }
        case .pool:
            for form in ["p2", "-p p2", "--pool p2", "p2 --pool p2"] { expect(line, form, are: ["p2"]) }
            expect(line, "", are: ["rbd"])
            refuse(line, "p2 --pool rbd")
        case .poolWord(let rest): expect(line, "p2 \(rest)", are: ["p2"])
        case .copy: checkCopies(line, command == "clone" ? "@s" : "")
        case .renaming(let option): checkRenaming(line, option, command == "snap rename" ? "@s" : "")
        case .member:
            expect(line, "p2/ns/g p2/ns/a", are: ["p2/ns/g", "p2/ns/a"])
            expect(line, "--pool p2 --group g --image a", are: ["p2/g", "p2/a"])
            expect(
                line, "--group-pool p2 --group-namespace ns --group g --image-pool rbd --image-namespace n --image a",
                are: ["p2/ns/g", "rbd/n/a"])
            expect(line, "g a", are: ["rbd/g", "rbd/a"])
        case .newImage:
            for form in [
                "F p2/ns/a", "F --dest-pool p2 --dest-namespace ns --dest a", "--path F -p p2 --namespace ns a",
                "F p2/a --dest-namespace ns", "--dest-pool p2 --dest-namespace ns dir/a",
            ] { expect(line, form, are: ["p2/ns/a"]) }
            expect(line, "--pool rbd --dest-pool p2 F a", are: ["p2/a"])
        }
    }

    private func checkSnapshots(_ line: String, _ rest: String) throws {
        for form in Self.named.map({ $0.replacing("NAME", with: "--image") }) {
            expect(line, "\(form) --snap s \(rest)", are: ["p2/ns/a@s"])
        }
        for form in ["p2/ns/a@s", "--image p2/a@s --namespace ns", "p2/ns/a@s --snap s"] {
            expect(line, "\(form) \(rest)", are: ["p2/ns/a@s"])
        }
        refuse(line, "a@s --snap t \(rest)")
    }

    /// Checks a command with one target in a pool. `suffix` is the snapshot that its options name.
    private func check(_ line: String, _ rest: String, _ option: String, _ suffix: String = "") {
        let target = "p2/ns/a\(suffix)"
        for form in Self.named.map({ $0.replacing("NAME", with: option) }) {
            // Other arguments follow the spec.
            expect(line, "\(form) \(rest)", are: [target])
        }
        expect("-p p2 --namespace ns \(line)", "a \(rest)", are: [target])
        expect(line, "a \(rest)", are: ["rbd/a\(suffix)"])
        // Scripts pass an empty value for an option that they have no value for.
        expect("--rbd-default-pool p2 \(line)", "a --pool '' --namespace ns \(rest)", are: [target])
        let environment = ["CEPH_ARGS": "--pool p2 --namespace ns --id x"]
        expect(line, "a \(rest)", are: [target], environment: environment)
        expect(line, "a --pool rbd \(rest)", are: ["rbd/ns/a\(suffix)"], environment: environment)
        // If other arguments follow, the command reports the extra one only later.
        if rest.isEmpty, option != "--group" { refuse(line, "\(option) a b") }
    }

    private func checkPlaces(_ line: String, _ rest: String) {
        for form in ["-p p2 --namespace ns", "--pool=p2 --namespace=ns"] {
            expect(line, "\(form) \(rest)", are: ["p2/ns"])
            expect("\(form) \(line)", rest, are: ["p2/ns"])
        }
        expect(line, "--pool p2 \(rest)", are: ["p2"])
        expect(line, "--namespace ns \(rest)", are: ["rbd/ns"])
        expect(line, rest, are: ["p2/ns"], environment: ["CEPH_ARGS": "-p p2 --namespace ns"])
    }

    private func checkCopies(_ line: String, _ snapshot: String) {
        let old = "p2/ns/a\(snapshot)"
        let option = snapshot.isEmpty ? "" : "--snap s"
        for source in [old, "p2/a\(snapshot) --namespace ns", "-p p2 --namespace ns --image a \(option)"] {
            for new in ["p2/n/b", "--dest-pool p2 --dest-namespace n --dest b", "p2/b --dest-namespace n"] {
                expect(line, "\(source) \(new)", are: [old, "p2/n/b"])
            }
            // The destination does not inherit the pool and namespace of the source.
            expect(line, "\(source) b", are: [old, "rbd/b"])
            expect(line, "\(source) --dest b", are: [old, "rbd/b"])
        }
        refuse(line, "\(old) b --dest c")
    }

    private func checkRenaming(_ line: String, _ option: String, _ snapshot: String) {
        let (old, name) = ("p2/ns/a\(snapshot)", option == "--dest-group" ? "--group" : "--image")
        let (snap, new) = snapshot.isEmpty ? ("", "b") : ("--snap s --dest-snap t", "a@t")
        for form in [
            "\(old) \(new)", "\(old) p2/\(new)", "\(old) p2/ns/\(new)", "-p p2 --namespace ns a\(snapshot) \(new)",
        ] {
            expect(line, form, are: [old, "p2/ns/\(new)"])
        }
        let last = snapshot.isEmpty ? "b" : "a"
        expect(line, "-p p2 --namespace ns \(name) a \(snap) \(option) \(last)", are: [old, "p2/ns/\(new)"])
        expect(line, "\(old) rbd/n/\(new)", are: [old, "rbd/n/\(new)"])
    }
}
