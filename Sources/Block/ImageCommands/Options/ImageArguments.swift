import ArgumentParser
import CommandSupport
import Glibc
import RBD
import Wire

/// A part of a command line that names the command's targets. Tests check this for all commands.
package protocol TargetArguments {
    /// The full names of the targets.
    var targets: [String] { get throws }
}

/// A command that takes a pool only as its first positional argument.
protocol PoolTargetArguments: TargetArguments {
    var pool: Name { get }
}

extension PoolTargetArguments {
    var targets: [String] { [pool.text] }
}

/// The positional arguments of an image command, as in `rbd`: the image's spec (unless options name it), then the rest.
struct ImageArguments: ParsableArguments, TargetArguments {
    @Argument(
        help: ArgumentHelp("The image, as [pool/]image, unless --image names it; then the other arguments."))
    var words: [String] = []
    @OptionGroup var location: PoolAndImageOptions

    /// Splits the arguments into the image and the rest. Throws EINVAL, naming a missing or extra argument.
    func split(_ others: [String], orMore: Bool = false, orSnapshot: Bool = false) throws(CommandError) -> (
        spec: ImageSpec, others: [String]
    ) {
        var arguments = words[...]
        let spec = try ImageSpec(
            spec: location.image == nil ? arguments.popFirst() : nil, pool: location.pool,
            namespace: location.namespace,
            image: location.image)
        guard spec.snapshot == nil || orSnapshot else {
            throw CommandError(errno: EINVAL, "'\(spec)' names a snapshot: this command needs an image")
        }
        return (spec, try Self.requireArgumentCount(arguments, others, orMore: orMore))
    }

    var targets: [String] { get throws { [try split([], orMore: true).spec.description] } }

    /// Checks the number of arguments: one for each name, or more if `orMore`.
    static func requireArgumentCount(
        _ arguments: ArraySlice<String>, _ names: [String], orMore: Bool = false
    ) throws(CommandError) -> [String] {
        guard arguments.count >= names.count else {
            throw CommandError(errno: EINVAL, "the \(names[arguments.count]) is missing")
        }
        guard orMore || arguments.count == names.count else {
            throw CommandError(
                errno: EINVAL, "'\(arguments.dropFirst(names.count).first ?? "")' is an unexpected argument",
                isUsage: true)
        }
        return Array(arguments)
    }
}

/// The pool and the new name of an item, if its spec does not contain them.
struct DestinationOptions: ParsableArguments {
    @Option(help: "The new image's pool.") var destPool: Name?
    @Option(help: "The new image's namespace.") var destNamespace: Name?
    @Option(help: "The new image's name.") var dest: String?

    /// The second spec of a command. Parts that it does not name are taken from `old`.
    func spec(_ argument: String?, from old: ImageSpec? = nil, snapshot: Name? = nil) throws(CommandError) -> ImageSpec
    {
        try ImageSpec(
            spec: argument, pool: destPool, namespace: destNamespace, image: dest, snapshot: snapshot, from: old?.place)
    }

    /// A new image, named by `argument` or by the options.
    func imageSpec(_ argument: String?) throws(CommandError) -> ImageSpec {
        let spec = try spec(argument)
        guard spec.snapshot == nil else {
            throw CommandError(errno: EINVAL, "'\(spec)' names a snapshot: give the name of a new image")
        }
        return spec
    }
}

/// The pool or namespace that a command operates on, as an argument or as options.
struct PoolSpecOptions: ParsableArguments, TargetArguments {
    @Argument(help: ArgumentHelp("The pool, as pool[/namespace]. Default: rbd.", valueName: "pool-spec"))
    var word: Name?
    @Option(name: .shortAndLong, help: "The pool's name.") var pool: Name?
    @Option(help: "The namespace's name.") var namespace: Name?

    var spec: PoolSpec { get throws(CommandError) { try PoolSpec(word: word, option: pool, namespace: namespace) } }
    var targets: [String] { get throws { [try spec.description] } }
}

/// The pool of a command for which namespaces do not matter.
struct PoolNameOptions: ParsableArguments, TargetArguments {
    @Argument(help: "The pool's name. Default: rbd.") var poolName: Name?
    @Option(name: .shortAndLong, help: "The pool's name.") var pool: Name?

    var name: Name { get throws(CommandError) { try PoolSpec(word: poolName, option: pool).pool } }
    var targets: [String] { get throws { [try name.text] } }
}
