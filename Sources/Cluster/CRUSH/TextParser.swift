import Wire

/// Parses a text map in two passes: first reads all statements, then resolves the names in them.
struct TextParser {
    private typealias Word = TextLexer.Token
    private typealias Location = TextLexer.Location

    private struct RawItem {
        var name: Word
        var weight: UInt32?
        var position: (value: Int, location: Location)?
    }

    private struct RawBucket {
        var type: Word
        var name: Word
        var id: ItemID?
        var shadows: [String: ItemID] = [:]
        var kind: Bucket.Kind?
        var items: [RawItem] = []
    }

    private struct RawStep {
        var step: Rule.Step?
        /// The item of a take step.
        var item: Word?
        var deviceClass: Word?
        var type: Word?
        var location: Location
    }

    private struct RawRule {
        var rule: Rule
        var steps: [RawStep] = []
    }

    private var lexer: TextLexer
    private var parts = CRUSHMap.Parts(tunables: .legacy, types: [:], devices: [], buckets: [], rules: [])
    private var rawBuckets: [RawBucket] = []
    private var rawRules: [RawRule] = []
    private var locations: [CRUSHMap.Part: Location] = [:]
    private var typeNumbers: [String: TypeID] = [:]
    private var classNames: Set<String> = []
    private var itemNumbers: [String: ItemID] = [:]
    private var itemCount = 0

    init(_ bytes: UnsafeRawBufferPointer) throws(CRUSHError) { lexer = try TextLexer(bytes) }

    mutating func parseMap() throws(CRUSHError) -> CRUSHMap {
        guard !lexer.next.text.isEmpty else { throw syntaxError("a map", lexer.next) }
        while !lexer.next.text.isEmpty { try parseStatement() }
        do {
            try resolveBuckets()
            let shadowed = try makeShadows()
            try resolveRules(shadowed)
            return try CRUSHMap(parts)
        } catch {
            guard let location = error.part.flatMap({ locations[$0] }) else { throw error }
            throw CRUSHError(at: location, error.description)
        }
    }

    private mutating func parseStatement() throws(CRUSHError) {
        switch lexer.next.text {
        case "tunable": try parseTunable()
        case "device": try parseDevice()
        case "type": try parseType()
        case "rule": try parseRule()
        case "choose_args": try parseChooseArguments()
        default: try parseBucket()
        }
    }

    // MARK: Words

    private mutating func expect(_ text: String) throws(CRUSHError) {
        let token = try lexer.consume()
        guard token.text == text else { throw syntaxError("'\(text)'", token) }
    }

    /// Consumes the next word if it equals `text`.
    private mutating func consumeIfPresent(_ text: String) throws(CRUSHError) -> Bool {
        guard lexer.next.text == text else { return false }
        _ = try lexer.consume()
        return true
    }

    private func syntaxError(_ what: String, _ token: Word) -> CRUSHError {
        CRUSHError(at: token.location, "\(what) expected, not \(token.text.isEmpty ? "the end" : "'\(token.text)'")")
    }

    private mutating func parseName(_ what: String) throws(CRUSHError) -> Word {
        let token = try lexer.consume()
        guard !token.text.isEmpty, token.text.utf8.allSatisfy(Validation.isNameByte) else {
            throw syntaxError(what, token)
        }
        return token
    }

    /// A whole number within a range, and its position.
    private mutating func parseNumber(
        _ what: String, in range: ClosedRange<Int>
    ) throws(CRUSHError) -> (value: Int, location: Location) {
        let token = try lexer.consume()
        let digits = token.text.utf8.drop { $0 == UInt8(ascii: "-") }
        guard token.text.utf8.count - digits.count <= 1, !digits.isEmpty,
            digits.allSatisfy({ (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) })
        else { throw syntaxError(what, token) }
        guard let value = Int(token.text), range.contains(value) else {
            throw CRUSHError(
                at: token.location, "\(what) \(token.text): out of range, \(range.lowerBound) to \(range.upperBound)")
        }
        return (value, token.location)
    }

    /// A weight as Ceph's tools read it: into a 32-bit float, truncated to 16 binary places.
    private mutating func parseWeight() throws(CRUSHError) -> UInt32 {
        let token = try lexer.consume()
        guard token.text.utf8.allSatisfy({ "0123456789.eE+-".utf8.contains($0) }), Float(token.text) != nil else {
            throw syntaxError("a weight", token)
        }
        guard let weight = CRUSHWeight(text: token.text), weight <= CRUSHLimits.weight else {
            throw CRUSHError(
                at: token.location, "weight \(token.text): out of range, 0 to \(CRUSHLimits.weight)")
        }
        return weight.rawValue
    }

    // MARK: Statements

    private mutating func parseTunable() throws(CRUSHError) {
        try expect("tunable")
        let name = try parseName("the name of a tunable")
        let (value, location) = try parseNumber("tunable \(name.text)", in: 0...Int(Int32.max))
        locations[.tunable(name.text)] = location
        do throws(CRUSHError) { try parts.tunables.set(name.text, to: UInt32(value)) } catch {
            throw CRUSHError(at: error.part == nil ? name.location : location, error.description)
        }
    }

    private mutating func parseDevice() throws(CRUSHError) {
        try expect("device")
        let (value, location) = try parseNumber("a device number", in: 0...CRUSHLimits.devices - 1)
        let name = try parseName("the name of device \(value)")
        var device = Device(id: OSDID(Int32(value)), name: name.text)
        if try consumeIfPresent("class") {
            device.deviceClass = try registerClass(self.parseName("the class of device \(value)"))
        }
        guard locations.updateValue(location, forKey: .device(Int32(value))) == nil else {
            throw CRUSHError(at: location, "device \(value) appears twice")
        }
        try defineItemName(name, ItemID(device.id))
        parts.devices.append(device)
    }

    /// Records that a class exists. Its number depends on where it is first named.
    private mutating func registerClass(_ token: Word) throws(CRUSHError) -> String {
        guard classNames.insert(token.text).inserted else { return token.text }
        guard parts.classes.count < CRUSHLimits.classes else {
            throw CRUSHError(at: token.location, "more than \(CRUSHLimits.classes) device classes")
        }
        parts.classes.append(DeviceClass(id: Int32(parts.classes.count), name: token.text))
        return token.text
    }

    private mutating func defineItemName(_ name: Word, _ id: ItemID) throws(CRUSHError) {
        guard itemNumbers.updateValue(id, forKey: name.text) == nil else {
            throw CRUSHError(at: name.location, "the name '\(name.text)' appears twice")
        }
    }

    private mutating func parseType() throws(CRUSHError) {
        try expect("type")
        let (value, location) = try parseNumber("a type number", in: 0...CRUSHLimits.types - 1)
        let name = try parseName("the name of type \(value)")
        let id = TypeID(UInt16(value))
        guard parts.types.updateValue(name.text, forKey: id) == nil else {
            throw CRUSHError(at: location, "type \(value) appears twice")
        }
        guard typeNumbers.updateValue(id, forKey: name.text) == nil else {
            throw CRUSHError(at: name.location, "type '\(name.text)' appears twice")
        }
        locations[.type(id)] = location
    }

    private mutating func parseBucket() throws(CRUSHError) {
        let type = try parseName("a statement")
        var bucket = RawBucket(type: type, name: try parseName("the name of a bucket"))
        try expect("{")
        while try !consumeIfPresent("}") {
            let token = try lexer.consume()
            switch token.text {
            case "id": try parseID(of: &bucket)
            case "alg":
                let kind = try parseName("a kind of bucket")
                bucket.kind = Bucket.Kind.allCases.first { $0.description == kind.text }
                guard bucket.kind != nil else { throw CRUSHError(at: kind.location, "unknown kind '\(kind.text)'") }
            case "hash":
                let hash = try parseName("a hash")
                guard ["0", "rjenkins1"].contains(hash.text) else {
                    throw CRUSHError(at: hash.location, "hash \(hash.text): only 0 (rjenkins1) is known")
                }
            case "item": try parseItem(of: &bucket)
            default: throw syntaxError("id, alg, hash, item or '}'", token)
            }
        }
        guard bucket.kind != nil else { throw CRUSHError(at: type.location, "bucket '\(bucket.name.text)' has no alg") }
        rawBuckets.append(bucket)
    }

    private mutating func parseID(of bucket: inout RawBucket) throws(CRUSHError) {
        let (value, location) = try parseNumber("a bucket number", in: -CRUSHLimits.buckets...(-1))
        if try consumeIfPresent("class") {
            let name = try registerClass(self.parseName("a device class"))
            guard bucket.shadows.updateValue(ItemID(Int32(value)), forKey: name) == nil else {
                throw CRUSHError(at: location, "class '\(name)' appears twice")
            }
        } else {
            guard bucket.id == nil else { throw CRUSHError(at: location, "the number appears twice") }
            bucket.id = ItemID(Int32(value))
        }
    }

    private mutating func parseItem(of bucket: inout RawBucket) throws(CRUSHError) {
        var item = RawItem(name: try parseName("the name of an item"))
        itemCount += 1
        guard itemCount <= CRUSHLimits.items else {
            throw CRUSHError(at: item.name.location, "more than \(CRUSHLimits.items) items")
        }
        if try consumeIfPresent("weight") { item.weight = try parseWeight() }
        if try consumeIfPresent("pos") { item.position = try parseNumber("a position", in: 0...CRUSHLimits.items) }
        bucket.items.append(item)
    }

    private mutating func parseRule() throws(CRUSHError) {
        try expect("rule")
        let name = try parseName("the name of a rule")
        try expect("{")
        if try !consumeIfPresent("ruleset") { try expect("id") }
        let (value, location) = try parseNumber("a rule number", in: 0...CRUSHLimits.rules - 1)
        let id = RuleID(Int32(value))
        guard locations.updateValue(location, forKey: .rule(id)) == nil else {
            throw CRUSHError(at: location, "rule \(value) appears twice")
        }
        try expect("type")
        let token = try self.parseName("the kind of the rule")
        guard let kind = Rule.Kind.allCases.first(where: { $0.description == token.text }) else {
            throw CRUSHError(at: token.location, Rule.rejectionReason(toKind: "'\(token.text)'", of: name.text))
        }
        // Ceph 17 and later omit these, and compile them to the same values.
        let minSize = try consumeIfPresent("min_size") ? UInt8(try parseNumber("min_size", in: 0...255).value) : 1
        let maxSize = try consumeIfPresent("max_size") ? UInt8(try parseNumber("max_size", in: 0...255).value) : 100
        var rule = RawRule(
            rule: Rule(id: id, name: name.text, kind: kind, minSize: minSize, maxSize: maxSize, steps: []))
        repeat {
            guard rule.steps.count < CRUSHLimits.steps else {
                throw CRUSHError(at: lexer.next.location, "more than \(CRUSHLimits.steps) steps")
            }
            rule.steps.append(try parseStep())
        } while try !consumeIfPresent("}")
        rawRules.append(rule)
    }

    private mutating func parseStep() throws(CRUSHError) -> RawStep {
        try expect("step")
        let token = try lexer.consume()
        var raw = RawStep(location: token.location)
        func value() throws(CRUSHError) -> UInt32 {
            UInt32(try parseNumber(token.text, in: 0...Int(Int32.max)).value)
        }
        switch token.text {
        case "take":
            raw.item = try parseName("an item")
            if try consumeIfPresent("class") { raw.deviceClass = try parseName("a device class") }
        case "choose", "chooseleaf":
            let mode = try lexer.consume()
            let count = Int32(try parseNumber("a count", in: -CRUSHLimits.replicas...CRUSHLimits.replicas).value)
            try expect("type")
            raw.type = try parseName("a type")
            switch (token.text, mode.text) {
            case ("choose", "firstn"): raw.step = .chooseFirstN(count: count, type: .osd)
            case ("choose", "indep"): raw.step = .chooseIndep(count: count, type: .osd)
            case ("chooseleaf", "firstn"): raw.step = .chooseLeafFirstN(count: count, type: .osd)
            case ("chooseleaf", "indep"): raw.step = .chooseLeafIndep(count: count, type: .osd)
            default: throw syntaxError("firstn or indep", mode)
            }
        case "set_choose_tries": raw.step = .setChooseTries(try value())
        case "set_chooseleaf_tries": raw.step = .setChooseLeafTries(try value())
        case "set_choose_local_tries": raw.step = .setChooseLocalTries(try value())
        case "set_choose_local_fallback_tries": raw.step = .setChooseLocalFallbackTries(try value())
        case "set_chooseleaf_vary_r": raw.step = .setChooseLeafVaryR(try value())
        case "set_chooseleaf_stable": raw.step = .setChooseLeafStable(try value())
        case "emit": raw.step = .emit
        default: throw syntaxError("a step", token)
        }
        return raw
    }

    // MARK: Choose arguments

    private mutating func parseChooseArguments() throws(CRUSHError) {
        try expect("choose_args")
        let token = try lexer.consume()
        // The set for all pools is -1, which Ceph's tools write as an unsigned number.
        guard let unsigned = UInt64(token.text), unsigned == .max || unsigned <= UInt64(Int32.max) else {
            throw syntaxError("the number of a pool", token)
        }
        let set = Int64(bitPattern: unsigned)
        guard parts.chooseArguments[set] == nil else {
            throw CRUSHError(at: token.location, "choose_args \(token.text) appears twice")
        }
        locations[.argumentSet(set)] = token.location
        var arguments = ChooseArguments()
        try expect("{")
        while try !consumeIfPresent("}") {
            try expect("{")
            try expect("bucket_id")
            let (value, location) = try parseNumber("a bucket number", in: -CRUSHLimits.buckets...(-1))
            let id = ItemID(Int32(value))
            locations[.replacement(set, id)] = location
            var replacement = ChooseArguments.Replacement()
            if try consumeIfPresent("weight_set") { replacement.weightSets = try parseWeightSets() }
            if try consumeIfPresent("ids") {
                try expect("[")
                while try !consumeIfPresent("]") {
                    let (value, location) = try parseNumber("an id", in: Int(Int32.min)...Int(Int32.max))
                    replacement.ids.append(ItemID(Int32(value)))
                    guard replacement.ids.count <= CRUSHLimits.items else {
                        throw CRUSHError(at: location, "too many ids")
                    }
                }
            }
            try expect("}")
            guard arguments.replacements.updateValue(replacement, forKey: id) == nil else {
                throw CRUSHError(at: location, "bucket \(value) appears twice")
            }
        }
        parts.chooseArguments[set] = arguments
    }

    private mutating func parseWeightSets() throws(CRUSHError) -> [[CRUSHWeight]] {
        var sets: [[CRUSHWeight]] = []
        try expect("[")
        while try !consumeIfPresent("]") {
            guard sets.count < CRUSHLimits.replicas else {
                throw CRUSHError(at: lexer.next.location, "more than \(CRUSHLimits.replicas) weight sets")
            }
            try expect("[")
            var weights: [CRUSHWeight] = []
            while try !consumeIfPresent("]") {
                let location = lexer.next.location
                weights.append(CRUSHWeight(try parseWeight()))
                guard weights.count <= CRUSHLimits.items else { throw CRUSHError(at: location, "too many weights") }
            }
            sets.append(weights)
        }
        return sets
    }

    // MARK: Resolving names

    private mutating func resolveBuckets() throws(CRUSHError) {
        if parts.types[.osd] == nil { parts.types[.osd] = "osd" }
        var used = Set(rawBuckets.compactMap(\.id))
        for bucket in rawBuckets { used.formUnion(bucket.shadows.values) }
        var next = ItemID(-1)
        for index in rawBuckets.indices {
            var id = rawBuckets[index].id
            while id == nil {
                if used.insert(next).inserted { id = next }
                next = ItemID(next.rawValue - 1)
            }
            rawBuckets[index].id = id
            guard let id else { preconditionFailure("bucket \(index) without a number") }
            let name = rawBuckets[index].name
            try defineItemName(name, id)
            guard locations.updateValue(name.location, forKey: .bucket(id)) == nil else {
                throw CRUSHError(at: name.location, "bucket \(id) '\(name.text)': the number appears twice")
            }
        }
        // Resolve children before parents: an item without an explicit weight takes the weight of the child bucket.
        var indices: [ItemID: Int] = [:]
        for (index, bucket) in rawBuckets.enumerated() { indices[bucket.id ?? .none] = index }
        var weights: [ItemID: UInt32] = [:]
        for index in rawBuckets.indices { try resolve(index, indices, &weights, depth: 0) }
    }

    private mutating func resolve(
        _ index: Int, _ indices: [ItemID: Int], _ weights: inout [ItemID: UInt32], depth: Int
    ) throws(CRUSHError) {
        let raw = rawBuckets[index]
        guard let id = raw.id, let kind = raw.kind, weights[id] == nil else { return }
        guard depth <= CRUSHLimits.depth else {
            throw CRUSHError(
                at: raw.name.location,
                "bucket '\(raw.name.text)' is in a cycle, or nested more than \(CRUSHLimits.depth) deep")
        }
        guard let type = typeNumbers[raw.type.text] else {
            throw CRUSHError(at: raw.type.location, "there is no type '\(raw.type.text)'")
        }
        let order = try self.orderedItems(of: raw)
        var items: [Bucket.Item] = []
        for (position, item) in order.enumerated() {
            guard let number = itemNumbers[item.name.text] else {
                throw CRUSHError(at: item.name.location, "there is no item '\(item.name.text)'")
            }
            if let child = indices[number] { try resolve(child, indices, &weights, depth: depth + 1) }
            let weight = item.weight ?? weights[number] ?? CRUSHWeight.one.rawValue
            items.append(Bucket.Item(id: number, weight: CRUSHWeight(weight)))
            locations[.item(id, position)] = item.name.location
        }
        let bucket = Bucket(
            id: id, name: raw.name.text, type: type, kind: kind, items: items, shadows: raw.shadows)
        weights[id] = bucket.weight.rawValue
        parts.buckets.append(bucket)
    }

    /// The items at their positions. Those without a position take the free ones in order.
    private func orderedItems(of raw: RawBucket) throws(CRUSHError) -> [RawItem] {
        var order = [RawItem?](repeating: nil, count: raw.items.count)
        for item in raw.items {
            guard let (position, location) = item.position else { continue }
            guard position < order.count else {
                throw CRUSHError(at: location, "position \(position) in a bucket of \(order.count) items")
            }
            guard order[position] == nil else { throw CRUSHError(at: location, "position \(position) is taken") }
            order[position] = item
        }
        var free = 0
        for item in raw.items where item.position == nil {
            while order[free] != nil { free += 1 }
            order[free] = item
        }
        return order.compactMap { $0 }
    }

    /// Creates the shadow trees, for rules to take. As in Ceph, a text map without rules has none.
    private mutating func makeShadows() throws(CRUSHError) -> [String: [String: ItemID]] {
        guard !rawRules.isEmpty else {
            for index in parts.buckets.indices { parts.buckets[index].shadows = [:] }
            parts.shadowBuckets = []
            return [:]
        }
        let devices = parts.devices.sorted { $0.id < $1.id }
        let validation = try Validation(
            tunables: parts.tunables, types: parts.types, devices: devices, classes: parts.classes)
        try validation.check(buckets: parts.buckets.sorted { $0.id > $1.id }, shadows: [])
        let made = try Shadows.make(devices: devices, buckets: parts.buckets, classes: parts.classes)
        parts.buckets = made.buckets
        parts.shadowBuckets = made.shadows
        return Dictionary(uniqueKeysWithValues: made.buckets.map { ($0.name, $0.shadows) })
    }

    private mutating func resolveRules(_ shadows: [String: [String: ItemID]]) throws(CRUSHError) {
        for raw in rawRules {
            var rule = raw.rule
            for (index, step) in raw.steps.enumerated() {
                locations[.step(rule.id, index)] = step.location
                rule.steps.append(try resolve(step, shadows))
            }
            parts.rules.append(rule)
        }
    }

    private func resolve(_ raw: RawStep, _ shadows: [String: [String: ItemID]]) throws(CRUSHError) -> Rule.Step {
        if let item = raw.item {
            guard let id = itemNumbers[item.text] else {
                throw CRUSHError(at: item.location, "there is no item '\(item.text)'")
            }
            guard let deviceClass = raw.deviceClass else { return .take(id) }
            guard let shadow = shadows[item.text]?[deviceClass.text] else {
                throw CRUSHError(at: deviceClass.location, "'\(item.text)' has no device class '\(deviceClass.text)'")
            }
            return .take(shadow)
        }
        guard let step = raw.step else { preconditionFailure("a step without content at \(raw.location)") }
        guard let token = raw.type else { return step }
        guard let type = typeNumbers[token.text] ?? (token.text == parts.types[.osd] ? .osd : nil) else {
            throw CRUSHError(at: token.location, "there is no type '\(token.text)'")
        }
        switch step {
        case .chooseFirstN(let count, _): return .chooseFirstN(count: count, type: type)
        case .chooseLeafFirstN(let count, _): return .chooseLeafFirstN(count: count, type: type)
        case .chooseIndep(let count, _): return .chooseIndep(count: count, type: type)
        case .chooseLeafIndep(let count, _): return .chooseLeafIndep(count: count, type: type)
        default: return step
        }
    }
}
