extension [SettingReport] {
    var table: String {
        let titles: [(String, Alignment)] = [
            ("WHO", .left), ("MASK", .left), ("LEVEL", .left), ("OPTION", .left), ("VALUE", .left), ("RO", .left),
        ]
        return TextFormat.table(titles, map { [$0.section, $0.mask, $0.level, $0.name, $0.value, ""] })
    }
}

/// The reply to `config get`.
enum SettingReply: ReadableReport {
    /// All settings of a target.
    case all([SettingReport])
    case value(String)

    init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        do { self = .value(try container.decode(String.self)) } catch {
            self = .all(try container.decode([SettingReport].self))
        }
    }

    func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        switch self {
        case .all(let settings): try container.encode(settings)
        case .value(let value): try container.encode(value)
        }
    }

    var text: String {
        switch self {
        case .all(let settings): settings.table
        case .value(let value): value
        }
    }
}

/// An option with the value that applies, in the reply to `config show`.
struct EffectiveSetting: Codable, Hashable, Sendable {
    /// The option.
    var name: String
    /// The effective value.
    var value: String
    /// `mon` for a value that was set, otherwise `default`.
    var source: String
}

/// The reply to `config help`.
struct OptionReport: ReadableReport {
    /// The option.
    var name: String
    /// The option's description.
    var desc: String
    /// The type of the option's values.
    var type: String
    var `default`: String
    /// The daemons and clients that use the option.
    var services: [String]
    /// Daemons apply the option without a restart.
    var canUpdateAtRuntime = true
    /// Fields of Ceph that have no meaning here; absent from monitors of earlier releases.
    var level: String? = "advanced"
    var flags: [String]? = ["runtime"]
    var longDesc: String? = ""
    var daemonDefault: String? = ""
    var min: String? = ""
    var max: String? = ""
    var tags: [String]? = []
    var seeAlso: [String]? = []

    var text: String {
        "\(name) - \(desc)\n  (\(type), for \(services.joined(separator: ", ")))\n  Default: \(self.default)\n"
            + "  Can update at runtime: true\n"
    }
}
