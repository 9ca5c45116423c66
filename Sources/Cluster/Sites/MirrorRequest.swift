import Wire

/// A request about a mirror, to the monitors of a site or of a witness. It travels as a command with an input file.
package enum MirrorRequest: Hashable, Sendable {
    /// Returns the `MirrorLink`.
    case link
    /// Returns the `MirrorLink` with only the keys that writers need.
    case voters
    case setName(String)
    case setPeer(SiteToken)
    case removePeer
    case removeLink
    /// Returns all fences of the site.
    case setWitness(WitnessSetting)
    case resume(Bool)
    /// Stores fences, and returns the `MirrorLink` at that moment.
    case fence([SiteTerm])
    /// Returns the fences of these images. If `by` is given, it must identify the peer site.
    case ask([UniqueID], by: UniqueID?)
    /// Makes a witness vote for two sites, beginning with their fences.
    case enrol(UniqueID, [SiteTerm], replacing: UniqueID)
    case fenceAtWitness(UniqueID, [SiteTerm])
    case askWitness(UniqueID, [UniqueID])

    /// The monitor commands that carry these requests. A key's capabilities can allow each command separately.
    package enum Command: String, CaseIterable, Sendable {
        case link = "mirror link"
        case voters = "mirror voters"
        case setName = "mirror name set"
        case setPeer = "mirror peer set"
        case removePeer = "mirror peer rm"
        case removeLink = "mirror link rm"
        case setWitness = "mirror witness set"
        case resume = "mirror resume"
        case fence = "mirror fence"
        case ask = "mirror ask"
        case enrol = "mirror witness enrol"
        case fenceAtWitness = "mirror witness fence"
        case askWitness = "mirror witness ask"

        package var words: [String] { rawValue.split(separator: " ").map(String.init) }
        package var isRead: Bool { [.link, .voters, .ask, .askWitness].contains(self) }
        /// False for the commands of a witness.
        package var needsPool: Bool { ![.enrol, .fenceAtWitness, .askWitness].contains(self) }
        /// True if the command shows or changes keys, or decides which site may write.
        package var isPrivileged: Bool { ![.voters, .ask, .askWitness].contains(self) }
    }

    package var command: Command {
        switch self {
        case .link: .link
        case .voters: .voters
        case .setName: .setName
        case .setPeer: .setPeer
        case .removePeer: .removePeer
        case .removeLink: .removeLink
        case .setWitness: .setWitness
        case .resume: .resume
        case .fence: .fence
        case .ask: .ask
        case .enrol: .enrol
        case .fenceAtWitness: .fenceAtWitness
        case .askWitness: .askWitness
        }
    }

    package var input: Bytes {
        .encoding { writer in
            writer.versioned(1) { w in
                switch self {
                case .link, .voters, .removePeer, .removeLink: break
                case .setName(let name): w.writeString(name)
                case .setPeer(let token): token.encode(into: &w)
                case .setWitness(let choice): choice.encode(into: &w)
                case .resume(let isOn): w.writeBool(isOn)
                case .fence(let terms): w.writeRaw(terms.encoded)
                case .ask(let images, let site):
                    w.writeArray(images) { $1.encode(into: &$0) }
                    w.writeOptional(site) { $1.encode(into: &$0) }
                case .enrol(let enrolment, let terms, let former):
                    enrolment.encode(into: &w)
                    w.writeRaw(terms.encoded)
                    former.encode(into: &w)
                case .fenceAtWitness(let enrolment, let terms):
                    enrolment.encode(into: &w)
                    w.writeRaw(terms.encoded)
                case .askWitness(let enrolment, let images):
                    enrolment.encode(into: &w)
                    w.writeArray(images) { $1.encode(into: &$0) }
                }
            }
        }
    }

    package init(_ command: Command, input: Bytes) throws(WireError) {
        func id(_ r: inout ByteReader) throws(WireError) -> UniqueID { try UniqueID(from: &r) }
        var reader = ByteReader(input)
        self = try reader.versioned("request about a mirror", supported: 1) { r, _ throws(WireError) -> MirrorRequest in
            switch command {
            case .link: .link
            case .voters: .voters
            case .setName: .setName(try r.readString(atMost: SiteLimits.nameBytes))
            case .setPeer: .setPeer(try SiteToken(from: &r))
            case .removePeer: .removePeer
            case .removeLink: .removeLink
            case .setWitness: .setWitness(try WitnessSetting(from: &r))
            case .resume: .resume(try r.readBool())
            case .fence: .fence(try SiteTerm.list(from: &r))
            case .ask: .ask(try r.readArray(atMost: SiteLimits.images, id), by: try r.readOptional(id))
            case .enrol: .enrol(try id(&r), try SiteTerm.list(from: &r), replacing: try id(&r))
            case .fenceAtWitness: .fenceAtWitness(try id(&r), try SiteTerm.list(from: &r))
            case .askWitness: .askWitness(try id(&r), try r.readArray(atMost: SiteLimits.images, id))
            }
        }
    }
}
