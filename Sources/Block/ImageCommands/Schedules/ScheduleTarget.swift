import ArgumentParser
import CommandSupport
import Glibc
import RBD
import Wire

/// The target of a schedule: a pool, a namespace, an image or a group.
package struct ScheduleTarget: Hashable, CustomStringConvertible {
    package var poolSpec: PoolSpec
    package var subject: SnapshotSchedule.Subject

    /// Nil if nothing is named. Throws EINVAL if both an image and a group are named.
    init?(pool: Name?, namespace: Name?, image: String?, group: String?) throws(CommandError) {
        switch (image, group) {
        case (nil, nil):
            guard pool != nil || namespace != nil else { return nil }
            (poolSpec, subject) = (try PoolSpec(option: pool, namespace: namespace), .place)
        case (let image?, nil):
            let spec = try Self.spec(image, pool, namespace)
            (poolSpec, subject) = (spec.place, .image(spec.image))
        case (nil, let group?):
            let spec = try Self.spec(group, pool, namespace)
            (poolSpec, subject) = (spec.place, .group(spec.image))
        case (_?, _?): throw CommandError(errno: EINVAL, "an image and a group are named: give one of them")
        }
    }

    package init(_ poolSpec: PoolSpec, _ subject: SnapshotSchedule.Subject) {
        (self.poolSpec, self.subject) = (poolSpec, subject)
    }

    private static func spec(_ name: String, _ pool: Name?, _ namespace: Name?) throws(CommandError) -> ImageSpec {
        let spec = try ImageSpec(spec: nil, pool: pool, namespace: namespace, image: name)
        guard spec.snapshot == nil else {
            throw CommandError(errno: EINVAL, "'\(spec)' names a snapshot: give an image, a group or a pool")
        }
        return spec
    }

    package var description: String {
        switch subject {
        case .place: poolSpec.description
        case .image(let name), .group(let name): "\(poolSpec)/\(name)"
        }
    }

    /// A table label that distinguishes a group from an image of the same name.
    package var label: String { if case .group = subject { "group \(self)" } else { description } }
}

/// The options that select the target of a schedule.
package protocol ScheduleSelector: ParsableArguments, TargetArguments {
    /// Nil if no option was given, which selects all pools.
    var scope: ScheduleTarget? { get throws(CommandError) }
    /// The options that an error suggests if none was given.
    static var optionNames: String { get }
}

extension ScheduleSelector {
    /// The target, for commands that require one.
    package var requiredScope: ScheduleTarget {
        get throws(CommandError) {
            if let scope = try scope { return scope }
            throw CommandError(errno: EINVAL, "nothing is named: give \(Self.optionNames)")
        }
    }

    package var targets: [String] { get throws { [try scope?.description ?? "all"] } }
}

/// Selects a pool or a namespace.
struct PoolScheduleSelector: ScheduleSelector {
    static let optionNames = "--pool"
    @Option(name: .shortAndLong, help: "The pool's name.") var pool: Name?
    @Option(help: "The namespace's name.") var namespace: Name?

    var scope: ScheduleTarget? { get throws(CommandError) { try target() } }

    fileprivate func target(image: String? = nil, group: String? = nil) throws(CommandError) -> ScheduleTarget? {
        try ScheduleTarget(pool: pool, namespace: namespace, image: image, group: group)
    }
}

/// Selects a pool, a namespace or an image.
struct ImageScheduleSelector: ScheduleSelector {
    static let optionNames = "--pool or --image"
    @OptionGroup var pools: PoolScheduleSelector
    @Option(help: ArgumentHelp("An image, as [pool/]image.", valueName: "image-spec")) var image: String?

    var scope: ScheduleTarget? { get throws(CommandError) { try pools.target(image: image) } }
}

/// Selects a pool, a namespace, an image or a group.
package struct GroupScheduleSelector: ScheduleSelector {
    package static let optionNames = "--pool, --image or --group"
    @OptionGroup var images: ImageScheduleSelector
    @Option(help: ArgumentHelp("A group, as [pool/]group.", valueName: "group-spec")) var group: String?

    package init() {}

    package var scope: ScheduleTarget? {
        get throws(CommandError) { try images.pools.target(image: images.image, group: group) }
    }
}
