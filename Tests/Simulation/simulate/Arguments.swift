import Glibc
import PlacementGroup
import Protocol
import Simulation

/// The command line.
struct Arguments {
    enum Mode: Equatable {
        case objects, worlds, plans, show, reduce, search
        /// Runs one seed for its parent.
        case child(seed: UInt64)
    }

    static let usage = """
        usage: simulate [--seeds A..B] [--jobs N] [--trace] [--twice] [MODE]

        Runs a simulated cluster for each seed, in a process of its own. A seed replays exactly.
          --seeds A..B       the seeds, or one (1..20)
          --jobs N           seeds that run at a time (one for each processor)
          --trace            tell what happens
          --twice            run every seed twice, and fail when the runs differ

        Worlds have gateways, machines and commands:
          --worlds           each seed draws its world and its plan
          --plan FILE        run this plan with each seed; repeat it for more plans. Without --seeds, it has two, and
                             more until one finds the failure that it expects
          --show             print the plan of each seed
          --reduce           print the shortest plan with which the first seed still fails; also with --plan
          --symptom TEXT     reduce to the failure whose symptom contains this, even if it is known
          --search DIR       run new worlds at idle priority, and keep the record and reduced plans in DIR
          --minutes N        end the search after this time
          --known FILE       the symptoms of known failures, which fail no seed

        Without these, clients use single objects under many short faults:
          --faults N         faults of each run, before the cluster is healed (30)
          --ignore-flushes   let the disks lie about flushes; then a seed in which nothing is lost is one that fails
          --drift N          let clocks be fast or slow by N thousandths (20); from 25 on, more than leases allow for, the
                             run fails when no seed of all notices
          --full             small, unequal OSDs that run full, images with many snapshots, and no administrator
          --compression      compress the pool; without --full, its settings change between the faults
          --former-level     keep every cluster at level 10; with --full, the run fails unless seeds find an OSD that
                             exits, copies of unequal size, and a cluster that does not heal
          --omit RULE        leave out a rule for reads from replicas; the run fails when no seed finds a wrong read:
                             \(ReplicaReadRule.allCases.map(\.rawValue).joined(separator: ", "))
        """

    private(set) var mode = Mode.objects
    private(set) var givenSeeds: ClosedRange<UInt64>?
    private(set) var jobs = Int(max(1, sysconf(Int32(_SC_NPROCESSORS_ONLN))))
    private(set) var traces = false
    private(set) var runsTwice = false
    private(set) var planFiles: [String] = []
    private(set) var symptom: String?
    private(set) var searchDirectory = ""
    private(set) var minutes: Int?
    private(set) var knownFile: String?
    private(set) var options = SimulationOptions()
    private var rest: ArraySlice<String>

    var seeds: ClosedRange<UInt64> { givenSeeds ?? (mode == .plans ? 1...2 : 1...20) }

    /// Exits after an error, and after the help.
    init(_ words: ArraySlice<String>) {
        rest = words
        var (modes, objectOption): ([Mode], String?) = ([], nil)
        while let option = rest.popFirst() {
            switch option {
            case "--seeds": givenSeeds = range()
            case "--jobs": jobs = number(option)
            case "--trace": traces = true
            case "--twice": runsTwice = true
            case "--worlds": modes.append(.worlds)
            case "--plan": planFiles.append(text(option))
            case "--show": modes.append(.show)
            case "--reduce": modes.append(.reduce)
            case "--symptom": symptom = text(option)
            case "--search": (modes, searchDirectory) = (modes + [.search], text(option))
            case "--minutes": minutes = number(option)
            case "--known": knownFile = text(option)
            case "--child": mode = .child(seed: range().lowerBound)
            case "--help", "-h":
                Simulate.say(Self.usage)
                exit(0)
            default:
                readOptionOfObjects(option)
                objectOption = option
            }
        }
        if case .child = mode { return }
        if modes.count > 1 { modes.removeAll { $0 == .worlds } }
        mode = modes.first ?? (planFiles.isEmpty ? .objects : .plans)
        validate(modes: modes.count, objectOption)
    }

    private func validate(modes: Int, _ objectOption: String?) {
        if modes > 1 { Simulate.fail("give only one of --show, --reduce and --search") }
        if let objectOption, mode != .objects {
            Simulate.fail("\(objectOption) does not apply to worlds: leave it out")
        }
        if symptom != nil, mode != .reduce { Simulate.fail("--symptom needs --reduce") }
        if minutes != nil, mode != .search { Simulate.fail("--minutes needs --search") }
        if !planFiles.isEmpty, ![.plans, .reduce].contains(mode) {
            Simulate.fail("--plan goes alone, or with --reduce")
        }
        if traces || runsTwice, [.show, .reduce, .search].contains(mode) {
            Simulate.fail("--trace and --twice do not apply to --show, --reduce and --search")
        }
        if options.compresses, options.hasFormerLevel {
            Simulate.fail("level 10 has no compression: give --compression or --former-level")
        }
    }

    private mutating func readOptionOfObjects(_ option: String) {
        switch option {
        case "--faults": options.faults = number(option)
        case "--ignore-flushes": options.ignoresFlushes = true
        case "--full": options.runsFull = true
        case "--compression": options.compresses = true
        case "--former-level": options.hasFormerLevel = true
        case "--drift": options.drift = number(option)
        case "--omit":
            let name = text(option)
            guard let rule = ReplicaReadRule(rawValue: name) else {
                Simulate.fail("--omit knows no rule '\(name)': see --help")
            }
            options.omittedRule = rule
        default: Simulate.fail("unknown option '\(option)': see --help")
        }
    }

    private mutating func text(_ option: String) -> String {
        guard let text = rest.popFirst() else { Simulate.fail("\(option) lacks its value: see --help") }
        return text
    }

    private mutating func number(_ option: String) -> Int {
        guard let value = Int(text(option)), value > 0 else { Simulate.fail("\(option) takes a number from 1 on") }
        return value
    }

    private mutating func range() -> ClosedRange<UInt64> {
        let text = text("--seeds"), ends = text.split(whereSeparator: { $0 == "." || $0 == "-" }).map { UInt64($0) }
        guard (1...2).contains(ends.count), let first = ends.first ?? nil, let last = ends.last ?? nil, first <= last
        else {
            Simulate.fail("--seeds takes A..B or A, not '\(text)'")
        }
        guard last - first < 10_000_000 else {
            Simulate.fail("--seeds takes at most ten million: use --search for more")
        }
        return first...last
    }
}
