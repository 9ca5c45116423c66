import Wire

/// The proof that a process of an OSD has ended, as the arguments of a command. Only the OSD's own key may send it.
package struct ExitNotice: Hashable, Sendable {
    package static let words = ["osd", "exited"]

    package let osd: OSDID
    /// It includes the boot id of the process's kernel.
    package let incarnation: UInt64

    package init(osd: OSDID, incarnation: UInt64) { (self.osd, self.incarnation) = (osd, incarnation) }

    package init?(arguments: [String: String]) {
        guard let id = arguments["id"].flatMap({ Int32($0) }),
            let incarnation = arguments["incarnation"].flatMap({ UInt64($0) })
        else { return nil }
        self.init(osd: OSDID(id), incarnation: incarnation)
    }

    package var arguments: [String: String] { ["id": "\(osd.rawValue)", "incarnation": "\(incarnation)"] }
}
