import ArgumentParser
import Wire

/// A subvolume command that the monitors may forward to a metadata server. Each property becomes an argument with the
/// same name in snake case.
protocol RelayedCommand: ClusterCommand where Reply == CephReport {}

extension RelayedCommand {
    var arguments: [String: String] { Self.values(of: self) }

    private static func values(of parsed: Any) -> [String: String] {
        var found: [String: String] = [:]
        for child in Mirror(reflecting: parsed).children {
            guard let label = child.label, let value = (child.value as? any ParsedProperty)?.parsed else { continue }
            let name = CephSignature.name(ofProperty: label)
            switch value {
            case let group as any ParsableArguments: found.merge(values(of: group)) { $1 }
            case let flag as Bool: found[name] = flag ? "true" : nil
            case let given as Name: found[name] = given.text
            default: found[name] = value as? String
            }
        }
        return found
    }
}

private protocol ParsedProperty { var parsed: Any { get } }
extension Argument: ParsedProperty { fileprivate var parsed: Any { wrappedValue } }
extension Option: ParsedProperty { fileprivate var parsed: Any { wrappedValue } }
extension Flag: ParsedProperty { fileprivate var parsed: Any { wrappedValue } }
extension OptionGroup: ParsedProperty { fileprivate var parsed: Any { wrappedValue } }
