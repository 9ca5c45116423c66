import Protocol
import RADOS
import Wire

/// A setting for an image, or for all images of a pool. It is stored as metadata under `conf_`, as in RBD.
public struct ImageSetting: Hashable, Sendable {
    /// The setting's name in `rbd config`.
    public let name: String
    /// The default value.
    public let standard: String

    /// The key prefix that distinguishes settings from other metadata.
    package static let prefix = "conf_"

    package static let moveToTrashOnRemove = ImageSetting(name: "rbd_move_to_trash_on_remove", standard: "false")
    /// For how many seconds removed images stay in the trash.
    package static let trashSeconds = ImageSetting(name: "rbd_move_to_trash_on_remove_expire_seconds", standard: "0")

    /// Whether clones copy whole objects, as Ceph's `rbd` does, so that Ceph clients can write to them. Only for pools.
    package static let clonesWholeObjects = ImageSetting(name: "rbd_clone_whole_objects", standard: "false")
    /// The bytes per second that the mirror receives for one image; 0 for no limit.
    package static let mirrorRate = ImageSetting(name: "rbd_mirror_bps_limit", standard: "0")
    private static let flags = [moveToTrashOnRemove, clonesWholeObjects]

    /// The settings that have an effect in Nacre.
    public static let all: [ImageSetting] =
        (RateLimits.Meter.allCases.flatMap { meter in
            [("limit", "0"), ("burst", "0"), ("burst_seconds", "1")].map {
                ImageSetting(name: "\(meter.name)_\($0.0)", standard: $0.1)
            }
        } + flags + [trashSeconds, mirrorRate]).sorted { $0.name < $1.name }

    /// Parses a boolean value; nil if it is not one.
    package static func isOn(_ value: String) -> Bool? {
        switch value.lowercased() {
        case "true", "yes", "on", "1": true
        case "false", "no", "off", "0": false
        default: nil
        }
    }

    /// The limit that a burst setting depends on; nil for other settings.
    public static func limit(of name: String) -> String? {
        for ending in ["_burst", "_burst_seconds"] where name.hasSuffix(ending) {
            return name.dropLast(ending.count) + "_limit"
        }
        return nil
    }

    /// Throws EINVAL unless `name` is a setting that accepts `value`. Returns false for RBD settings that are accepted
    /// only for Ceph's clients and have no effect here.
    @discardableResult
    public static func check(_ name: String, _ value: String? = nil) throws(RBDError) -> Bool {
        if all.contains(where: { $0.name == name }) {
            guard let value else { return true }
            guard !flags.contains(where: { $0.name == name }) else {
                guard isOn(value) != nil else {
                    throw .invalid(
                        "'\(ImageSpec.displayName(value))' is not a valid value for \(name): give true or false")
                }
                return true
            }
            guard number(value) != nil else {
                throw .invalid(
                    """
                    '\(ImageSpec.displayName(value))' is not a valid value for \(name): give a whole number, with K, M, G or \
                    T
                    """)
            }
            return true
        }
        let isRBDs = name.hasPrefix("rbd_") && name.utf8.allSatisfy { $0 == UInt8(ascii: "_") || $0.isLowerOrDigit }
        guard isRBDs, !name.hasPrefix("rbd_qos_") else {
            let near = all.min { name.difference(from: $0.name).count < name.difference(from: $1.name).count }
            throw .invalid(
                "'\(ImageSpec.displayName(name))' is not an image setting, the nearest is '\(near?.name ?? "")'")
        }
        return false
    }

    /// An integer, perhaps with a suffix for a power of 1000.
    package static func number(_ text: String) -> UInt64? {
        let digits = text.utf8.prefix { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
        guard let number = UInt64(String(Substring(digits))) else { return nil }
        let factors: [String: UInt64] = [
            "": 1, "K": 1000, "M": 1_000_000, "G": 1_000_000_000, "T": 1_000_000_000_000,
        ]
        guard let factor = factors[String(text.dropFirst(digits.count)).uppercased()] else { return nil }
        let (result, overflow) = number.multipliedReportingOverflow(by: factor)
        return overflow ? nil : result
    }
}

extension UInt8 {
    fileprivate var isLowerOrDigit: Bool {
        (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(self) || (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(self)
    }
}
