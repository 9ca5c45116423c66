import ArgumentParser
import ClusterMap
import Glibc
import Wire

/// The word after some commands that asks for all details.
enum Detail: String, ExpressibleByArgument, CaseIterable, ArgumentValue {
    case detail

    /// Programs may send any text.
    static func decoded(from argument: ReceivedArgument) -> Self { .detail }
}

/// The program that has sent a command. It names itself only if the output format depends on it.
package struct Caller: CommandArguments {
    /// The name of `form` on the wire.
    package static let argument = "form"
    /// Appended to the program's name if the output must be machine-readable.
    static let programSuffix = " data"

    var form: String?

    /// True if the caller expects Ceph's output format rather than Nacre's.
    var isOfCeph: Bool { form.map { !$0.hasPrefix("nacre") } ?? false }
    /// True if the output must be machine-readable.
    var isForProgram: Bool { form?.hasSuffix(Self.programSuffix) == true }
}

/// The input file of a command. It travels beside the arguments.
struct CommandInput: ArgumentValue, Decodable {
    private enum CodingKeys: CodingKey {}

    /// Empty if there is no file.
    var bytes = Bytes.empty

    static func decoded(from argument: ReceivedArgument) -> Self { Self(bytes: argument.request.input) }
    func encoded(as field: WireField) -> String? { nil }

    /// The error shows no part of the file, since it may have secrets.
    func decode<Record: Report>(_ type: Record.Type) throws(CommandFailure) -> Record {
        guard let record = try? Record(json: bytes) else {
            throw CommandFailure(EINVAL, "the input cannot be read: are the program and the monitor of one version?")
        }
        return record
    }
}

/// A pool by its ID, or else by its name. Programs that keep using a pool identify it by its ID, because its name may
/// belong to another pool by now.
package struct PoolReference: CommandArguments {
    var poolid: NumberArgument<Int64>?
    var pool: Name?

    package func existing(in map: OSDMap) throws(CommandFailure) -> Pool {
        guard let id = try poolid?.value(in: 0...Int64.max) else {
            guard let pool, !pool.isEmpty else { throw .missing("pool") }
            return try map.existingPool(pool)
        }
        guard let pool = map.pools[PoolID(id)], !pool.isKept else {
            throw CommandFailure(ENOENT, "pool \(id) does not exist any more")
        }
        return pool
    }
}

/// The epoch of a map.
struct EpochArgument: ParsableArguments, CommandArguments {
    @Argument(help: "An earlier epoch. Default: the newest.") var epoch: NumberArgument<UInt32>?

    /// As in Ceph, 0 stands for the newest.
    func map(_ view: ClusterView) throws(CommandFailure) -> OSDMap {
        let newest = view.map.epoch
        guard let number = try epoch?.value(in: 0...UInt32.max), number != 0, Epoch(number) != newest else {
            return view.map
        }
        guard Epoch(number) < newest else {
            throw CommandFailure(ENOENT, "there is no epoch \(number): the newest is \(newest)")
        }
        guard let map = view.storedMap(Epoch(number)) else {
            throw CommandFailure(
                ENOENT,
                "epoch \(number) is gone, because monitors drop old epochs that move no data: give one that has "
                    + "changed the placement, or one of the last \(MonitorBounds.newestEpochsKept)")
        }
        return map
    }

    /// Whether a reply's message ends with this epoch.
    func isNamed(in message: String) -> Bool {
        epoch.map { $0.text == "0" || message.split(separator: " ").last == $0.text[...] } ?? true
    }
}

// MARK: OSDs

/// The OSDs that a command is about.
struct OSDSelector: ParsableArguments, CommandArguments {
    @Argument(help: "Numbers, or osd.N.") var osds: [String]

    /// `all` is accepted if a map is given.
    func ids(in map: OSDMap? = nil) throws(CommandFailure) -> [OSDID] {
        if let map, osds.count == 1, ["all", "any", "*"].contains(osds[0]) { return Array(map.osds.keys) }
        return try OSDID.list(osds)
    }
}

/// An OSD and a fraction from 0 to 1.
struct OSDWithFraction: ParsableArguments, CommandArguments {
    @Argument(help: "A number, or osd.N.") var osd: String
    @Argument(help: "From 0.0 to 1.0.") var weight: String

    /// The fraction is truncated to 16.16 fixed point, as Ceph's tools do.
    func parsed() throws(CommandFailure) -> (OSDID, UInt32) {
        let id = try OSDID(only: osd)
        guard let share = Float(weight), share >= 0, share <= 1 else {
            throw CommandFailure(EINVAL, "the weight is '\(Text.short(weight))': give a number from 0.0 to 1.0")
        }
        return (id, UInt32(share * 65536))
    }
}

/// An OSD with a weight and a CRUSH location.
struct OSDWithLocation: ParsableArguments, CommandArguments {
    @Argument(help: "A number, or osd.N.") var osd: String
    @Argument(help: "Its weight, by convention its size in TiB.") var weight: String
    @Argument(help: ArgumentHelp("Its location.", valueName: "type=name")) var place: [String]
}

extension OSDID {
    /// An OSD given by its number or its name.
    init(typed word: String) throws(CommandFailure) {
        guard let number = Int32(word.trimmingPrefix("osd.")), number >= 0 else {
            throw CommandFailure(EINVAL, "'\(Text.short(word))' is not an OSD: give a number or osd.NUMBER")
        }
        self.init(number)
    }

    /// The OSD of an argument that must not name several.
    init(only text: String) throws(CommandFailure) {
        let osds = try Self.list(text.split(separator: " ").map(String.init))
        guard let osd = osds.first, osds.count == 1 else { throw CommandFailure(EINVAL, "give one OSD") }
        self = osd
    }

    /// The OSDs of these words, each once.
    static func list(_ words: [String]) throws(CommandFailure) -> [OSDID] {
        var found: [OSDID] = []
        for word in words {
            let osd = try OSDID(typed: word)
            if !found.contains(osd) { found.append(osd) }
        }
        return found
    }
}
