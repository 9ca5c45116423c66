import JSONTree
import Wire

/// A reply whose text and JSON are both made by the monitor. It is used by commands that exist only for Ceph's scripts,
/// and by other commands if these scripts expect different output than `nacre` prints.
package struct CephReport: ReadableReport, Hashable, Sendable {
    /// The reply for programs.
    package var json: String
    /// The reply for people; nil if they get the JSON too.
    package var plain: String?
    /// An additional line that is not part of the result.
    package var note: String?

    package init(_ value: some JSONPart, text: String? = nil, note: String? = nil) {
        (json, plain, self.note) = (value.json, text, note)
    }

    /// The reply of a command that prints nothing.
    package static let empty = CephReport(JSONText(json: ""), text: "")

    package var text: String { plain ?? pretty }

    /// The JSON, pretty-printed.
    package var pretty: String { String(Bytes(JSONLayout.pretty(Array(json.utf8)))) }
}

/// The version of Ceph that scripts see.
package enum CephRelease {
    /// The release whose commands and answers are imitated.
    package static let number = "16.2.15"
    package static let name = "pacific"
    package static let major = 16
    /// The oldest client release that Ceph's own map would admit.
    package static let clients = "luminous"

    /// The version line of a program. Scripts read the third word to find out which commands exist.
    package static func line(_ release: String) -> String { "ceph version \(number) (\(release)) \(name) (stable)" }
}
