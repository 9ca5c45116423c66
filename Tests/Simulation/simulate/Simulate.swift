import CommandSupport
import Glibc

/// Simulates a cluster for each seed, and reports the seeds that fail; see `Arguments.usage`.
@main
struct Simulate {
    static func main() {
        let arguments = Arguments(CommandLine.arguments.dropFirst())
        do {
            switch arguments.mode {
            case .child(let seed): try Child.run(seed: seed, arguments)
            case .objects: exit(ObjectSeeds(arguments).run())
            case .worlds, .plans: exit(try WorldSeeds(arguments).run())
            case .show: exit(try WorldSeeds(arguments).show())
            case .reduce: exit(try WorldSeeds(arguments).reduce())
            case .search: exit(try Search(arguments).run())
            }
        } catch {
            fail("\(error)")
        }
    }

    static func say(_ text: String) { write(text, to: STDOUT_FILENO) }

    static func warn(_ text: String) { write("simulate: \(text)", to: STDERR_FILENO) }

    private static func write(_ text: String, to descriptor: Int32) {
        Terminal.write(text + "\n", to: descriptor)
    }

    static func fail(_ text: String) -> Never {
        warn(text)
        exit(22)
    }
}
