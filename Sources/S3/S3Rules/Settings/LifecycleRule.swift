import S3Format
import S3Wire
import Wire

/// An enabled rule that removes objects, versions or uploads when they are old.
package struct LifecycleRule: Sendable {
    /// Milliseconds of a day.
    package static let day: UInt64 = 86_400_000
    private static let maxRules = 1000
    private static let maxIDBytes = 255

    package let id: String
    package private(set) var prefix = Bytes.empty
    private(set) var tags: [TagSet.Tag] = []
    private var largerThan: UInt64?
    private var smallerThan: UInt64?

    /// When the current version expires: after some days, or at a time in milliseconds since 1970.
    private(set) var days: UInt64?
    private var date: UInt64?
    /// Whether a delete marker without older versions is removed at once.
    private(set) var removesMarkers = false
    /// The number of days for which a version is kept after it becomes noncurrent.
    private(set) var noncurrentDays: UInt64?
    /// The number of noncurrent versions that are kept regardless of their age.
    private(set) var keptVersions: UInt64 = 0
    package private(set) var uploadDays: UInt64?

    /// The enabled rules of a `LifecycleConfiguration`. Malformed rules that an earlier release has stored are skipped.
    static func parseEnabledRules(in document: XMLElement) throws(S3Error) -> [LifecycleRule] {
        try document.expect("LifecycleConfiguration", [], repeated: ["Rule"])
        guard (1...maxRules).contains(document.children.count) else {
            throw S3Error(.malformedXML, "A lifecycle configuration has 1 to \(maxRules) rules")
        }
        let rules = try document.children.map(LifecycleRule.init)
        guard Set(rules.map(\.id)).count == rules.count else {
            throw S3Error(.invalidArgument, "Rule ID must be unique. Found same ID for more than one rule")
        }
        return zip(rules, document.children).filter {
            $1.trimmedText("Status") == "Enabled" && $1.malformedElement == nil
        }.map(\.0)
    }

    private init(_ rule: XMLElement) throws(S3Error) {
        for child in rule.children where child.name.hasSuffix("Transition") {
            throw S3Error(.notImplemented, "\(child.name) is not implemented: the only storage class is STANDARD")
        }
        let actions = ["Expiration", "NoncurrentVersionExpiration", "AbortIncompleteMultipartUpload"]
        try rule.expect("Rule", ["ID", "Status", "Prefix", "Filter"] + actions)
        id = rule["ID"]?.text ?? ""
        guard id.utf8.count <= Self.maxIDBytes else {
            throw S3Error(.invalidArgument, "The ID of a rule has at most \(Self.maxIDBytes) bytes")
        }
        guard ["Enabled", "Disabled"].contains(rule.trimmedText("Status")),
            rule["Prefix"] == nil || rule["Filter"]?.children.isEmpty ?? true
        else { throw .malformed }
        if let filter = rule["Filter"] { try read(filter: filter) }
        if let text = rule["Prefix"]?.text { prefix = Bytes(text) }
        guard prefix.count <= S3FormatLimits.name, !prefix.array.contains(0) else {
            throw S3Error(
                .invalidArgument, "The prefix of a rule has at most \(S3FormatLimits.name) bytes, without NUL")
        }
        guard actions.contains(where: { rule[$0] != nil }) else {
            throw S3Error(.invalidRequest, "At least one action needs to be specified in a rule")
        }
        if let element = rule["Expiration"] { try read(expiration: element) }
        if let element = rule["NoncurrentVersionExpiration"] {
            try element.expect(nil, ["NoncurrentDays", "NewerNoncurrentVersions"])
            guard !element.children.isEmpty else { throw .malformed }
            noncurrentDays = try Self.parsePositiveNumber("NoncurrentDays", in: element) ?? 0
            keptVersions = try Self.parsePositiveNumber("NewerNoncurrentVersions", in: element) ?? 0
        }
        if let element = rule["AbortIncompleteMultipartUpload"] {
            try element.expect(nil, ["DaysAfterInitiation"])
            guard let days = try Self.parsePositiveNumber("DaysAfterInitiation", in: element) else { throw .malformed }
            uploadDays = days
        }
        guard uploadDays == nil && !removesMarkers || !filtersByContent else {
            throw S3Error(.invalidRequest, "Uploads and delete markers cannot be filtered by tags or size")
        }
    }

    private static func parsePositiveNumber(_ name: String, in element: XMLElement) throws(S3Error) -> UInt64? {
        guard let number = try element.number(name) else { return nil }
        guard (1...Int64(Int32.max)).contains(number) else {
            throw S3Error(.invalidArgument, "'\(name)' must be a positive integer of at most \(Int32.max)")
        }
        return UInt64(number)
    }

    /// Parses a filter. An object must match all of its conditions, whether or not they are inside an `And` element.
    private mutating func read(filter: XMLElement) throws(S3Error) {
        let parts = XMLElement("Filter", children: filter.children.flatMap { $0.name == "And" ? $0.children : [$0] })
        try parts.expect(nil, ["Prefix", "ObjectSizeGreaterThan", "ObjectSizeLessThan"], repeated: ["Tag"])
        // Refuse text directly inside the filter, which is a misplaced prefix. If the text were ignored, the rule would
        // cover the whole bucket.
        guard ([filter] + filter.all("And")).allSatisfy({ $0.text.allSatisfy(\.isWhitespace) }),
            parts["Prefix"]?.children.isEmpty ?? true
        else { throw .malformed }
        prefix = Bytes(parts["Prefix"]?.text ?? "")
        tags = try parts.all("Tag").map(TagSet.parseTag)
        let sizes = [try parts.number("ObjectSizeGreaterThan"), try parts.number("ObjectSizeLessThan")]
        guard sizes.allSatisfy({ $0 ?? 0 >= 0 }) else { throw S3Error(.invalidArgument, "A size cannot be negative") }
        (largerThan, smallerThan) = (sizes[0].map { UInt64($0) }, sizes[1].map { UInt64($0) })
    }

    private mutating func read(expiration: XMLElement) throws(S3Error) {
        try expiration.expect(nil, ["Days", "Date", "ExpiredObjectDeleteMarker"])
        days = try Self.parsePositiveNumber("Days", in: expiration)
        removesMarkers = try expiration.flag("ExpiredObjectDeleteMarker") ?? false
        if let text = expiration.trimmedText("Date") {
            guard let time = S3Timestamp(iso: text)?.milliseconds, time % Self.day == 0 else {
                throw S3Error(.invalidArgument, "'Date' must be at midnight GMT, as in 2027-01-31T00:00:00Z")
            }
            date = time
        }
        guard !expiration.children.isEmpty, days == nil || date == nil else { throw .malformed }
    }

    var filtersBySize: Bool { largerThan != nil || smallerThan != nil }
    var filtersByContent: Bool { !tags.isEmpty || filtersBySize }

    /// False for a rule that only aborts uploads.
    package var expiresVersions: Bool { days != nil || date != nil || removesMarkers || noncurrentDays != nil }

    package func covers(_ name: Bytes) -> Bool { name.count >= prefix.count && name[0..<prefix.count] == prefix }

    /// Whether the filter matches a version, apart from its tags.
    func covers(_ name: Bytes, _ entry: ObjectEntry) -> Bool {
        guard !entry.isMarker else { return covers(name) && !filtersByContent }
        let size = entry.joined?.size ?? entry.size
        return covers(name) && largerThan.map { size > $0 } ?? true && smallerThan.map { size < $0 } ?? true
    }

    /// The first midnight that is at least `days` after a time.
    package static func due(_ days: UInt64, after time: UInt64, day: UInt64) -> UInt64 {
        (time + days * day + day - 1) / day * day
    }

    /// When a current version expires.
    func expiry(of entry: ObjectEntry, day: UInt64) -> UInt64? {
        date ?? days.map { Self.due($0, after: entry.modified, day: day) }
    }
}

extension [LifecycleRule] {
    /// The earliest time at which any rule expires this current version, and the rule that does so.
    package func expiry(of name: Bytes, _ entry: ObjectEntry, tags: [TagSet.Tag]) -> (time: UInt64, rule: String)? {
        filter { $0.covers(name, entry) && $0.tags.allSatisfy(tags.contains) }
            .compactMap { rule in rule.expiry(of: entry, day: LifecycleRule.day).map { (time: $0, rule: rule.id) } }
            .min { $0.time < $1.time }
    }
}
