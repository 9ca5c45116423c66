import ArgumentParser

/// The word after some commands that asks for all details.
enum Detail: String, ExpressibleByArgument, CaseIterable { case detail }

/// The OSDs that a command is about.
struct OSDSelector: ParsableArguments {
    @Argument(help: "Numbers, or osd.N.") var osds: [String]

    var arguments: [String: String] { ["ids": osds.joined(separator: " ")] }
}

/// An OSD and a fraction from 0 to 1.
struct OSDWithFraction: ParsableArguments {
    @Argument(help: "A number, or osd.N.") var osd: String
    @Argument(help: "From 0.0 to 1.0.") var weight: String

    var arguments: [String: String] { ["ids": osd, "weight": weight] }
}

/// An OSD with a weight and a CRUSH location.
struct OSDWithLocation: ParsableArguments {
    @Argument(help: "A number, or osd.N.") var osd: String
    @Argument(help: "Its weight, by convention its size in TiB.") var weight: String
    @Argument(help: ArgumentHelp("Its location.", valueName: "type=name")) var place: [String]

    var arguments: [String: String] { ["ids": osd, "weight": weight, "args": place.joined(separator: " ")] }
}

extension [String: String] {
    /// Adds a flag if it is given.
    func adding(_ flag: String, if isGiven: Bool) -> Self {
        isGiven ? merging([flag: "true"]) { $1 } : self
    }
}
