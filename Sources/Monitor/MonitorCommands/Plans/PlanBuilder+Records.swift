import Authentication
import ClusterMap
import Wire

/// The records' part of a plan. It shows no secret, because plans go into the audit log.
extension PlanBuilder {
    /// When the former value of a record counts as lost.
    private enum Loss {
        case never
        case whenRemoved
        /// The record is a list.
        case whenShortened
        case whenReplaced
    }

    /// The kinds of records, by the first part of their keys. The removal of any other record is a loss, too.
    private static let kinds: [String: (kind: String, loss: Loss)] = [
        "key": ("value", .whenReplaced), "disk-key": ("disk-key", .whenReplaced),
        "nvme-keys": ("nvme-key", .whenShortened), "nvme-host": ("nvme-host", .never),
        "gateway": ("gateway", .never), "mute": ("mute", .never), "noout": ("noout", .never),
        "host-turn": ("turn", .never), "auth-required": ("authentication", .never),
        "mon-host": ("monitor-location", .never), "mon-volunteers": ("waiting-monitor", .never),
        "stretch-survivor": ("room", .never), "level-wait": ("level", .never),
    ]

    /// These records only follow other changes.
    private static let bookkeeping: Set<String> = [
        "auth-former", "blocklisted", "estranged", "host-removal", "log", "mirror-fence", "schedules", "service-keys",
        "service-turns", "snapshots", "subvolume-key", "time", "undo",
    ]

    mutating func compareRecords() {
        for key in after.changedRecords(since: before) {
            let text = String(key), group = text.split(atByte: "/").first ?? text
            let name = text == group ? text : String(key[group.utf8.count + 1..<key.count])
            let (old, new) = (before.records[key], after.records[key])
            switch group {
            case _ where Self.bookkeeping.contains(group): continue
            case "auth": if let entity = EntityName(name) { compareKeys(of: entity) }
            case "config": compareSetting(name, old.map { String($0) }, new.map { String($0) })
            case "fs": compareFileSystem(Name(name))
            case "pool":
                let id = Int64(name.prefix { $0 != "/" }).map { PoolID($0) }
                if let pool = id.flatMap({ before.map.pools[$0] }) { target(item(pool)) }
            case _ where group.hasPrefix("osd-"): if let number = Int32(name) { target(item(OSDID(number))) }
            case "backup-target":
                // The same name may stand for other backups later.
                let id = before.records.backupTarget(name).map { "\(name) at \($0.location)" } ?? name
                guard new == nil else {
                    target(Plan.Item(group, id: id, name: Name(name)))
                    continue
                }
                lose(Plan.Item(group, id: id, name: Name(name), "with its keys, but not its backups"))
            case "backup-schedule" where old == nil: target(Plan.Item(group, id: "new", name: "new"))
            default:
                let (kind, loss) = Self.kinds[group] ?? (group, .whenRemoved)
                let item = Plan.Item(kind, id: name, name: Name(name))
                let isLost =
                    switch loss {
                    case .never: false
                    case .whenRemoved: new == nil
                    case .whenShortened: new?.count ?? 0 < old?.count ?? 0
                    case .whenReplaced: old != nil
                    }
                if isLost { lose(item) } else { target(item) }
            }
        }
    }

    private mutating func compareSetting(_ name: String, _ old: String?, _ new: String?) {
        let detail =
            "from \(old.map { Text.short($0) } ?? "the default") to \(new.map { Text.short($0) } ?? "the default")"
        let setting = Plan.Item("setting", id: name, name: Name(name), detail)
        guard let old, new == nil else { return target(setting) }
        lose(Plan.Item("setting", id: "\(name)=\(old)", name: Name(name)), of: setting)
    }

    private mutating func compareFileSystem(_ name: Name) {
        guard let old = before.records.fileSystem(name) else {
            return target(Plan.Item("file-system", id: name.text, name: name, "new"))
        }
        let item = Plan.Item("file-system", id: "\(old.id)", name: name)
        guard after.records.fileSystem(name) == nil else { return target(item) }
        lose(item)
        let clients = old.ranks.compactMap { view.metadataServers.beacon(of: $0)?.statistics.clients }.max() ?? 0
        guard clients > 0 else { return }
        users.append("\(clients) \(clients == 1 ? "client" : "clients") of file system '\(name)'")
        intendedStops.append("all mounts of file system '\(name)' fail")
    }

    // MARK: Keys

    private mutating func compareKeys(of name: EntityName) {
        // Invitations have random names, and expire by themselves.
        guard !name.isInvited else { return target(Plan.Item("key", id: "invitation", name: "invitation")) }
        guard let old = before.records.entity(name) else {
            return target(Plan.Item("key", id: name.text, name: Name(name.text), "new"))
        }
        let new = after.records.entity(name)
        // Sixteen bits tell a key from its successor, and do not help to guess it.
        let id = "\(name)#\(String(Checksum.crc32c(Bytes(old.secret?.text ?? "")) & 0xffff, radix: 16))"
        let key = Plan.Item("key", id: id, name: Name(name.text))
        let losesSecret = new?.secret != old.secret, losesGrants = !Self.grants(old).isSubset(of: Self.grants(new))
        target(key)
        if losesSecret { lose(key) }
        if losesGrants, new != nil {
            let text = Self.grants(old).subtracting(Self.grants(new)).sorted().joined(separator: ", ")
            let mark = String(Checksum.crc32c(Bytes(text)), radix: 16)
            // Only these commands need the right to read capabilities.
            let detail = command.hasPrefix("auth ") ? text : nil
            lose(Plan.Item("rights", id: "\(id)#\(mark)", name: key.name, detail), of: key)
        }
        guard losesSecret || losesGrants else { return }
        users += view.clientsWithKeys().filter { $0.entity == name.text }.map { Text.short($0.name) }
        // A daemon that keeps its former key is sent the new one.
        let isReplaced = losesSecret && (new == nil || after.records.formerKey(of: name) == nil)
        let rights = after.records.capabilities(ofEntity: name.text)
        guard after.records.requiresAuth, !beginsHostRemoval else { return }
        if let osd = MonitorRecords.osd(ofKey: MonitorRecords.key(of: name)), after.map.osds[osd] != nil,
            isReplaced || !rights.allowsMonitor(.serve)
        {
            warnings.append("\(osd) is locked out, and does not serve until it has its key and its rights again")
        }
        if after.voterKeys(view).contains(name), isReplaced || !rights.allowsMonitor(.all) {
            warnings.append("\(name) is locked out, and without a majority of the monitors the cluster stops for good")
        }
    }

    /// Each grant, after the name of its service.
    private static func grants(_ entry: Keyring.Entry?) -> Set<String> {
        Set(
            (entry?.capabilities ?? [:]).flatMap { service, text in
                text.split(separator: ",").map { "\(service) '\($0.drop { $0 == " " })'" }
            })
    }
}
