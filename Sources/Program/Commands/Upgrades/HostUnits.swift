import CommandSupport
import Glibc
import Wire

/// The systemd services of a host that runs each daemon as a separate service.
///
/// A drop-in makes `nacre.service` only start and stop `nacre.target`. The drop-in is a link to a file of the package.
/// So after a downgrade it has no effect, and `nacre.service` runs all daemons again.
package enum HostUnits {
    /// The directory with all data of the services.
    package static let directory = "/var/lib/nacre"

    private static let configuration = "/etc/systemd/system"
    private static let dropIn = "\(configuration)/nacre.service.d/services.conf"
    private static let packagedDropIn = "/usr/share/nacre/systemd/services.conf"
    private static let wanted = "\(configuration)/nacre.target.wants"
    private static let wantedAtBoot = "\(configuration)/multi-user.target.wants"
    private static let timer = "nacre-disk-check.timer"

    /// True if the package with these services is installed.
    package static var areAvailable: Bool { access(packagedDropIn, F_OK) == 0 }

    /// True if this host runs each daemon as a separate service.
    package static var areInstalled: Bool { access(dropIn, F_OK) == 0 }

    /// Makes `nacre.service` control the separate services, from its next start on.
    package static func install() throws(CommandError) {
        guard areAvailable else {
            throw CommandError(errno: ENOENT, "the services are in the Debian package: install it")
        }
        try link(dropIn, to: packagedDropIn)
        try update()
        try reload()
    }

    /// Stops all services, and undoes `install` and `systemctl enable nacre`.
    package static func uninstall() throws(CommandError) {
        if access("/run/systemd/system", F_OK) == 0 {
            try systemctl("disable", "--now", "nacre.service")
            try systemctl("stop", "nacre.target", "nacre-mon.service", "nacre-osd@*.service", "nacre-disk@*.service")
            try systemctl("stop", "nacre-prepare.service")
        }
        for unit in (try? LocalFile.entries(of: wanted)) ?? [] { unlink("\(wanted)/\(unit)") }
        unlink(dropIn)
        try reload()
    }

    /// Adds this host's daemons to `nacre.target`. On a host set up with `nacre up`, the data directory lists the
    /// daemons. On other hosts, the enabled services are added.
    package static func update(servesS3: Bool = false) throws(CommandError) {
        func units(in directory: String) -> [String] {
            ((try? LocalFile.entries(of: directory)) ?? []).filter { name in
                ["nacre-mon.", "nacre-osd@", "nacre-nbd.", "nacre-s3.", "nacre-up-s3."].contains(where: name.hasPrefix)
                    || HostPart.services.contains { $0.unit == name }
            }
        }
        let (present, enabled) = (Set(units(in: wanted)), units(in: wantedAtBoot))
        var needed = present.union(enabled)
        if let member = try Membership(in: directory) {
            // Removed OSDs are included. Such an OSD exits at once, unless it has reappeared in the monitors' map.
            let parts =
                [HostPart.monitor, .nbd] + HostPart.services + member.known.stores.values.map { .osd($0.osd) }
                + (servesS3 ? [.s3] : [])
            needed = needed.filter { $0 == "nacre-s3.service" }.union(parts.map(\.unit))
        }
        for unit in needed.union([timer]) { try addToTarget(unit) }
        for unit in present.subtracting(needed) { unlink("\(wanted)/\(unit)") }
        // Start these units only through the target, so that `systemctl disable nacre` also applies to them.
        for unit in enabled { unlink("\(wantedAtBoot)/\(unit)") }
        if needed != present || !enabled.isEmpty { try reload() }
    }

    /// Enables a service under the target, and starts it.
    package static func enable(_ part: HostPart) throws(CommandError) {
        try addToTarget(part.unit)
        try reload()
        try systemctl("start", part.unit)
    }

    /// Starts the backup and mirror services on a running host of `nacre up` that an earlier release has set up.
    package static func enableServices() throws(CommandError) {
        func isActive(_ unit: String) -> Bool { Subprocess.run(["systemctl", "is-active", unit])?.status == 0 }
        guard geteuid() == 0, areInstalled, try Membership(in: directory) != nil, isActive("nacre.target") else {
            return
        }
        for part in HostPart.services where !isActive(part.unit) {
            // Skip a service that an administrator has masked.
            if LocalFile.target(ofLink: "\(configuration)/\(part.unit)") != "/dev/null" { try enable(part) }
        }
    }

    /// Stops a service, and removes it from the target.
    package static func disable(_ part: HostPart) throws(CommandError) {
        for directory in [wanted, wantedAtBoot] { unlink("\(directory)/\(part.unit)") }
        try systemctl("stop", part.unit)
        _ = Subprocess.run(["systemctl", "reset-failed", part.unit, "nacre-disk@*.service"])
        try reload()
    }

    private static func addToTarget(_ unit: String) throws(CommandError) {
        let file = unit.hasPrefix("nacre-osd@") ? "nacre-osd@.service" : unit
        try link("\(wanted)/\(unit)", to: "/lib/systemd/system/\(file)")
    }

    private static func link(_ path: String, to target: String) throws(CommandError) {
        let parent = "/" + path.split(separator: "/").dropLast().joined(separator: "/")
        guard mkdir(parent, 0o755) == 0 || errno == EEXIST else { throw LocalFile.failure(parent) }
        guard symlink(target, path) == 0 || errno == EEXIST else { throw LocalFile.failure(path) }
    }

    package static func reload() throws(CommandError) {
        if access("/run/systemd/system", F_OK) == 0 { try systemctl("daemon-reload") }
    }

    package static func systemctl(_ arguments: String...) throws(CommandError) {
        try Subprocess.require(["systemctl"] + arguments, from: "systemd")
    }
}
