import CRUSH
import CommandSupport
import Glibc
import Wire

/// `nacre crushtool …`: reads, creates, changes, tests and writes CRUSH maps in files, without a cluster. Its output is
/// the same as that of Ceph's `crushtool`.
struct CrushTool: Sendable {
    /// The source of a map.
    enum Source: Hashable, Sendable {
        /// A file, compiled or text; `-` for standard input.
        case file(String)
        /// A text to compile.
        case text(String)
        /// Devices in layers, as with `--build`. Each layer has a name, a bucket algorithm and a size.
        case layers(devices: Int, [String])
    }

    /// A change to the map.
    enum Change: Hashable, Sendable {
        /// Adds a device with a weight and a name, at the location given by `--loc`.
        case addItem(Int32, weight: String, name: String)
        /// Adds a bucket of a type, at the location given by `--loc` if there is one.
        case addBucket(String, type: String)
        /// Moves an item to the location given by `--loc`.
        case move(String)
        /// Removes a device, or an empty bucket.
        case removeItem(String)
        /// Changes the weight of a device.
        case reweightItem(String, weight: String)
        /// Sets the weight of every bucket to the sum of its items.
        case reweight
        /// Adds a rule below a root, for buckets of a type. With `indep`, positions in the result are stable.
        case createRule(String, root: String, type: String, indep: Bool)
        /// Removes a rule.
        case removeRule(String)
    }

    /// The source of the map.
    var source: Source
    /// Tunables to set, named as in the text map.
    var tunables: [(name: String, value: UInt32)] = []
    /// The changes, in order.
    var changes: [Change] = []
    /// The CRUSH location for changes, as types and names of buckets.
    var location: [(type: String, name: String)] = []
    /// The device class of a new rule.
    var deviceClass: String?
    /// Whether to show the hierarchy.
    var showsTree = false
    /// Whether to write the map as text.
    var decompiles = false
    /// The test to run with the map.
    var mappingTest: MappingTest?
    /// The file to write.
    var output: String?
    private let write: @Sendable (String) -> Void
    private let printError: @Sendable (String) -> Void

    /// `write` and `printError` receive text that includes its newlines.
    init(
        source: Source, write: @escaping @Sendable (String) -> Void, printError: @escaping @Sendable (String) -> Void
    ) {
        self.source = source
        self.write = write
        self.printError = printError
    }

    /// Does everything that was requested, in this order: read, change, show, write.
    func run() throws(CommandError) {
        var map = try read()
        var isModified = if case .file = source { false } else { true }
        do throws(CRUSHError) {
            try applyTunables(&map, &isModified)
            for change in changes {
                try apply(change, to: &map)
                isModified = true
            }
            if showsTree { write(map.tree) }
            if decompiles, output == nil { write(map.text) }
            try mappingTest?.run(on: map, write: write, remark: printError)
        } catch {
            throw CommandError(errno: EINVAL, error.description)
        }
        if decompiles {
            if let output { try LocalFile.write(Bytes(Array(map.text.utf8)), to: output) }
        } else if isModified {
            if let output {
                try LocalFile.write(map.compiled, to: output)
            } else {
                write("crushtool successfully built or modified map.  Use '-o <file>' to write it out.\n")
            }
        }
    }

    // MARK: Reading

    private func read() throws(CommandError) -> CRUSHMap {
        switch source {
        case .file(let path):
            return try Self.parse(path) { bytes throws(CRUSHError) in try CRUSHMap(file: bytes) }
        case .text(let path):
            return try Self.parse(path) { bytes throws(CRUSHError) in
                guard !CRUSHMap.isCompiled(bytes) else {
                    throw CRUSHError("this map is compiled already: read it with -i or -d")
                }
                return try CRUSHMap(file: bytes)
            }
        case .layers(let devices, let arguments):
            do throws(CRUSHError) {
                let map = try CRUSHMap.layered(devices: devices, try Self.parseLayers(arguments))
                if map.roots.count > 1 {
                    printError(
                        "The rule takes the first of \(map.roots.count) roots; "
                            + "a last layer like 'root straw2 0' makes them one.\n")
                }
                return map
            } catch {
                throw CommandError(errno: EINVAL, error.description)
            }
        }
    }

    private static func parse(
        _ path: String, _ body: (Bytes) throws(CRUSHError) -> CRUSHMap
    ) throws(CommandError) -> CRUSHMap {
        let bytes = try LocalFile.read(path, atMost: CRUSHLimits.fileBytes, what: "a map")
        do throws(CRUSHError) { return try body(bytes) } catch {
            throw CommandError(errno: EINVAL, "\(path): \(error)")
        }
    }

    private static func parseLayers(_ arguments: [String]) throws(CRUSHError) -> [CRUSHMap.Layer] {
        guard arguments.count % 3 == 0 else {
            throw CRUSHError(
                "layers are given by three words each, NAME KIND SIZE: '\(arguments.joined(separator: " "))'")
        }
        var layers: [CRUSHMap.Layer] = []
        for start in stride(from: 0, to: arguments.count, by: 3) {
            guard let kind = Bucket.Kind.allCases.first(where: { $0.description == arguments[start + 1] }) else {
                throw CRUSHError("unknown kind of bucket '\(arguments[start + 1])'")
            }
            guard let size = Int(arguments[start + 2]), size >= 0 else {
                throw CRUSHError("layer '\(arguments[start])': '\(arguments[start + 2])' is not a size")
            }
            layers.append(CRUSHMap.Layer(name: arguments[start], kind: kind, size: size))
        }
        return layers
    }

    // MARK: Changing

    private func applyTunables(_ map: inout CRUSHMap, _ isModified: inout Bool) throws(CRUSHError) {
        guard !tunables.isEmpty else { return }
        var changed = map.tunables
        for (name, value) in tunables { try changed.set(name, to: value) }
        try map.setTunables(changed)
        isModified = true
    }

    private func apply(_ change: Change, to map: inout CRUSHMap) throws(CRUSHError) {
        switch change {
        case .addItem(let id, let weight, let name):
            try map.add(OSDID(id), named: name, weight: try Self.parseWeight(weight), at: try crushLocation(in: map))
        case .addBucket(let name, let type):
            try map.addBucket(named: name, type: try Self.type(type, of: map), at: try crushLocation(in: map))
        case .move(let name):
            guard !location.isEmpty else { throw CRUSHError("--move needs a location: --loc TYPE NAME") }
            try map.move(name, to: try crushLocation(in: map))
        case .removeItem(let name):
            write("crushtool removing item \(name)\n")
            guard let item = map.item(named: name) else { throw CRUSHError("the CRUSH map has no item '\(name)'") }
            if let osd = item.osd { try map.remove(osd) } else { try map.removeBucket(named: name) }
        case .reweightItem(let name, let text):
            let weight = try Self.parseWeight(text)
            write("crushtool reweighting item \(name) to \(text)\n")
            guard let osd = map.item(named: name)?.osd else {
                throw CRUSHError("the CRUSH map has no device '\(name)'")
            }
            try map.reweight(osd, to: weight)
        case .reweight:
            try map.reweightBuckets()
        case .createRule(let name, let root, let type, let indep):
            try map.addRule(
                named: name, root: root, failureDomain: try Self.type(type, of: map), deviceClass: deviceClass,
                indep: indep)
        case .removeRule(let name):
            guard let rule = map.rule(named: name) else { throw CRUSHError("the CRUSH map has no rule '\(name)'") }
            try map.removeRule(rule.id)
        }
    }

    private func crushLocation(in map: CRUSHMap) throws(CRUSHError) -> [TypeID: String] {
        var site: [TypeID: String] = [:]
        for (type, name) in location {
            if let other = site.updateValue(name, forKey: try Self.type(type, of: map)), other != name {
                throw CRUSHError("--loc names two buckets of type '\(type)': '\(other)' and '\(name)'")
            }
        }
        return site
    }

    private static func type(_ name: String, of map: CRUSHMap) throws(CRUSHError) -> TypeID {
        guard let type = map.type(named: name) else { throw CRUSHError("the CRUSH map has no type '\(name)'") }
        return type
    }

    /// Parses a decimal weight. Throws if a map cannot hold it.
    static func parseWeight(_ text: String) throws(CRUSHError) -> CRUSHWeight {
        guard let weight = CRUSHWeight(text: text), weight <= CRUSHLimits.weight else {
            throw CRUSHError("weight '\(text)': give a number from 0 to \(CRUSHLimits.weight)")
        }
        return weight
    }
}
