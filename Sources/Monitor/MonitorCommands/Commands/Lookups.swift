import CRUSH
import ClusterMap
import Glibc
import Wire

/// Lookups of the items that commands refer to. If an item does not exist, the error suggests the command that lists
/// the existing items.
extension OSDMap {
    /// The record of an OSD.
    func existing(_ osd: OSDID) throws(CommandFailure) -> OSDRecord {
        guard let record = osds[osd] else {
            throw CommandFailure(ENOENT, "\(osd) does not exist: `osd ls` lists those that do")
        }
        return record
    }

    /// The PG that a user has typed.
    func existingPG(_ text: String) throws(CommandFailure) -> PGID {
        guard let pg = PGID(text) else {
            throw CommandFailure(
                EINVAL, "'\(Text.short(text))' is no placement group: give POOL-ID.NUMBER, such as 1.2f")
        }
        guard let pool = pools[pg.pool], pg.seed < pool.groupCount else {
            throw CommandFailure(ENOENT, "pg '\(pg)' does not exist: `pg ls` lists those that do")
        }
        return pg
    }

    /// The pool with this name.
    func existingPool(_ name: Name) throws(CommandFailure) -> Pool {
        guard let pool = pool(named: name) else {
            throw CommandFailure(ENOENT, "pool '\(Text.short(name))' does not exist: `osd pool ls` lists those that do")
        }
        return pool
    }
}

extension CRUSHMap {
    /// The type with this name.
    func existingType(_ name: String) throws(CommandFailure) -> TypeID {
        guard let type = type(named: name) else {
            let known = types.sorted { $0.key < $1.key }.map(\.value).joined(separator: ", ")
            throw CommandFailure(EINVAL, "the CRUSH map has no type '\(Text.short(name))': there are \(known)")
        }
        return type
    }

    /// The bucket or OSD with this name.
    func existingItem(_ name: String) throws(CommandFailure) -> ItemID {
        guard let item = item(named: name) else {
            throw CommandFailure(ENOENT, "'\(Text.short(name))' is not in the CRUSH map: `osd tree` shows its items")
        }
        return item
    }

    /// The device of an OSD.
    func existingDevice(_ osd: OSDID) throws(CommandFailure) -> Device {
        guard let device = device(osd) else {
            throw CommandFailure(ENOENT, "\(osd) is not in the CRUSH map: `osd tree` shows its items")
        }
        return device
    }

    /// The rule with this name.
    func existingRule(_ name: String) throws(CommandFailure) -> Rule {
        guard let rule = rule(named: name) else {
            let known = rules.map(\.name).joined(separator: ", ")
            throw CommandFailure(ENOENT, "there is no CRUSH rule '\(Text.short(name))': there are \(known)")
        }
        return rule
    }
}
