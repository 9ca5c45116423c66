import Reports

/// Regular backups of the monitors to one backup target, as the monitors keep it.
package struct MonitorBackupSchedule: Report, Hashable, Sendable {
    /// The monitor commands. `fetchCommand` returns a file that is sealed with the key of the schedule for `target`.
    package static let (setCommand, removeCommand) = ("backup monitors set", "backup monitors rm")
    package static let (listCommand, fetchCommand) = ("backup monitors ls", "backup service monitors")
    package static let keepRange = 1...10_000

    /// The name of the target.
    package var target: String
    /// `1d`, `12h` or `30m`.
    package var interval: String
    /// How many files stay at the target.
    package var keep: Int
    /// The key that seals the files, as 64 hexadecimal digits; nil in listings.
    package var key: String?
    /// When the schedule was set, in seconds since 1970.
    package var since: UInt64 = 0

    package init(target: String, interval: String, keep: Int, key: String?) {
        (self.target, self.interval, self.keep, self.key) = (target, interval, keep, key)
    }
}
