import CommandSupport
import Commands
import Testing

/// How a command line is reordered for the parser.
@Suite struct CommandNameTests {
    private let root = CommandName(["nacre"]) {
        [
            CommandName(["up"]), CommandName(["status", "-s"]), CommandName(["health"]),
            CommandName(["rbd"]) {
                [
                    Self.command("create", flag: "--thick-provision"), CommandName(["ls", "list"]),
                    CommandName(["rm", "remove"]),
                    CommandName(["snap", "snapshot"]) {
                        [CommandName(["create", "add"]), Self.command("ls", "list", flag: "--pretty-format")]
                    },
                    CommandName(["trash"]) {
                        [
                            CommandName(["purge"]),
                            CommandName(["purge-schedule", "purge schedule"]) { [CommandName(["add"])] },
                        ]
                    },
                ]
            },
            CommandName(["osd"]) {
                [
                    CommandName(["run"]), CommandName(["tree"]), CommandName(["df"]),
                    Self.command("purge", flag: "--yes-i-really-mean-it"),
                    CommandName(["pool"]) { [CommandName(["create"]), CommandName(["ls"])] },
                ]
            },
            Self.log, Self.pg,
        ]
    }

    private static func command(_ names: String..., flag: String) -> CommandName {
        var command = CommandName(names)
        command.options = { [flag: .flag] }
        return command
    }

    private static var pg: CommandName {
        var pg = CommandName(["pg"]) {
            [CommandName(["query"]), CommandName(["mark-unfound-lost", "mark_unfound_lost"])]
        }
        pg.takesGroupFirst = true
        return pg
    }

    private static var log: CommandName {
        var log = CommandName(["log"]) { [CommandName(["last"])] }
        log.takesPositionals = true
        return log
    }

    @Test(arguments: [
        ("log last 5", "log last 5"), ("log -m m it rains", "log -m m it rains"),
        ("pg 1.0 query -f json", "pg query 1.0 -f json"), ("pg query 1.0", "pg query 1.0"),
        ("pg -f json 1.2f mark_unfound_lost revert", "pg mark-unfound-lost -f json 1.2f revert"),
        ("rbd -p vms ls -l", "rbd ls -p vms -l"),
        ("rbd --pool=vms --format json list", "rbd ls --pool=vms --format json"),
        (
            "-c my.conf rbd -n client.admin --keyring k snap --pretty-format add a@b",
            "rbd snap create -c my.conf -n client.admin --keyring k --pretty-format a@b"
        ),
        ("-f json osd tree", "osd tree -f json"),
        ("--yes-i-really-mean-it osd purge 1", "osd purge --yes-i-really-mean-it 1"),
        ("-s", "status"), ("-s -f json", "status -f json"), ("rbd -s 1G create a", "rbd create -s 1G a"),
        ("rbd --thick-provision create a", "rbd create --thick-provision a"),
        // A command whose name is also the first word of another command.
        ("rbd trash purge vms", "rbd trash purge vms"), ("rbd trash purge", "rbd trash purge"),
        ("rbd -p vms trash purge schedule add 1d", "rbd trash purge-schedule add -p vms 1d"),
        // A command without subcommands gets all remaining arguments.
        ("up --data rbd frob", "up --data rbd frob"), ("health detail", "health detail"),
        // A default subcommand takes only options.
        ("osd --data tree --mon m", "osd --data tree --mon m"), ("osd --data=d", "osd --data=d"),
        ("rbd help snap create", "help rbd snap create"), ("help osd", "help osd"), ("rbd --help", "rbd --help"),
        ("", ""), ("rbd", "rbd"), ("rbd -- x", "rbd -- x"), ("-- rbd ls", "rbd ls"), ("--version", "--version"),
    ]) func commandWordsMoveBeforeOptions(typed: String, ordered: String) throws {
        #expect(try root.ordered(words(typed)) == words(ordered))
    }

    @Test(arguments: [
        ("osd perf", 22, "unknown command 'osd perf', the nearest is 'osd df': see `nacre osd --help`"),
        ("stauts", 22, "unknown command 'stauts', the nearest is 'status': see `nacre --help`"),
        ("df", 22, "the nearest is 'osd df'"), ("osd create", 22, "the nearest is 'osd pool create'"),
        ("rbd creat --size 1G x", 1, "the nearest is 'rbd create': see `nacre rbd --help`"),
        ("pg 1.0 qery", 22, "unknown command 'pg qery', the nearest is 'pg query'"),
        ("rbd snap lss", 1, "unknown command 'rbd snap lss', the nearest is 'rbd snap ls'"),
        ("rbd -p rbd frobnicate", 1, "unknown command 'rbd frobnicate'"),
    ]) func unknownCommandSuggestsNearest(typed: String, status: Int32, line: String) {
        let error = #expect(throws: CommandError.self) { try root.ordered(words(typed)) }
        #expect(error?.errno == status && error?.description.contains(line) == true, "\(error?.description ?? "")")
    }

    /// `--shared` and `-t` are flags of other commands, and `--force` is hidden.
    @Test(arguments: [
        ("rbd --no-progress -p ls export a", "rbd export --no-progress -p ls a"),
        ("rbd -l ls", "rbd ls -l"), ("osd --force purge 1", "osd purge --force 1"),
        ("--no_shrink fs subvolume resize f s 1", "fs subvolume resize --no_shrink f s 1"),
        ("-t nbd rbd device list", "rbd device list -t nbd"), ("--test crushtool", "crushtool --test"),
        ("rbd --shared tag lock add a L", "rbd lock add --shared tag a L"), ("--help osd tree", "osd tree --help"),
    ]) func declarationDecidesWhetherOptionTakesValue(typed: String, ordered: String) throws {
        let real = CommandName(["nacre"]) {
            CommandTree.commandGroups.map(CommandName.init) + [
                CommandName(["osd"]) { CommandTree.osd.map(CommandName.init) }
            ]
        }
        #expect(try real.ordered(words(typed)) == words(ordered))
    }

    /// A script with a quoting mistake can pass such a word.
    @Test(.timeLimit(.minutes(1))) func veryLongWordIsRejectedQuickly() {
        let error = #expect(throws: CommandError.self) { try root.ordered([String(repeating: "x", count: 100_000)]) }
        #expect(error?.errno == 22)
    }

    /// When called as `rbd` through a link, errors mention neither other command groups nor `nacre`.
    @Test func symlinkOffersOnlyItsOwnCommands() {
        let rbd = root.below()[3]
        let error = #expect(throws: CommandError.self) { try CommandName([]) { [rbd] }.ordered(["rbd", "df"]) }
        #expect(error?.description.hasSuffix(": see `rbd --help`") == true, "\(error?.description ?? "")")
        #expect(error?.description.contains("osd") == false)
    }

    private func words(_ text: String) -> [String] { text.split(separator: " ").map(String.init) }
}
