import ArgumentParser
import CRUSH
import ClusterMap
import Glibc
import Wire

/// `osd crush …`: the hierarchy and its device classes. Commands on rules are in `RuleCommands`.
enum CRUSHCommands {
    // MARK: Buckets and OSDs

    struct AddBucket: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("osd crush add-bucket", "Create a bucket, such as a host or a rack.")
        @Argument(help: "Its name.") var name: String
        @Argument(help: "Its type.") var type: String
        @Argument(help: ArgumentHelp("Its location.", valueName: "type=name")) var place: [String] = []

        /// Creates a bucket, below another one if a location is given. An existing bucket of the same type is not an error,
        /// because the sender may have missed the first reply.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let crush = draft.map.crush, type = try crush.existingType(type)
            if let known = crush.bucket(named: name) {
                guard known.type == type else {
                    let other = crush.types[known.type] ?? "bucket"
                    throw CommandFailure(EEXIST, "bucket '\(name)' exists already and is a \(other)")
                }
                return "bucket '\(name)' already exists"
            }
            let location = try parseLocation(place, crush)
            try draft.editCRUSH { crush throws(CRUSHError) in
                try crush.addBucket(named: name, type: type, at: location)
            }
            let argument = crush.types[type] ?? "\(type)"
            return "added bucket \(name) type \(argument)\(locationSuffix(location, crush)) to crush map"
        }
    }

    struct Add: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("osd crush add", "Add an OSD to the hierarchy.")
        @OptionGroup var placed: OSDWithLocation

        /// Adds an OSD that the CRUSH map does not have yet.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let osd = try OSDID(only: placed.osd)
            _ = try draft.map.existing(osd)
            guard !draft.map.crush.contains(osd) else {
                throw CommandFailure(
                    EEXIST, "\(osd) is in the CRUSH map already: `osd crush set` gives it another location or weight")
            }
            return try setWeightAndLocation(placed, &draft)
        }
    }

    struct SetLocation: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("osd crush set", "Give an OSD a weight and a location.")
        @OptionGroup var placed: OSDWithLocation

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try setWeightAndLocation(placed, &draft)
        }
    }

    /// Sets the weight and the location of an OSD, wherever it was before.
    private static func setWeightAndLocation(_ placed: OSDWithLocation, _ draft: inout MapDraft) throws(CommandFailure)
        -> CommandResult
    {
        let osd = try OSDID(only: placed.osd)
        _ = try draft.map.existing(osd)
        let weight = try parseWeight(placed.weight)
        let crush = draft.map.crush
        let location = try parseLocation(placed.place, crush)
        guard !location.isEmpty else {
            throw CommandFailure(EINVAL, "\(osd) needs a location: give TYPE=NAME, such as host=\(osd.rawValue)")
        }
        try draft.editCRUSH { crush throws(CRUSHError) in
            if let name = crush.name(of: ItemID(osd)) {
                try crush.move(name, to: location)
                try crush.reweight(osd, to: weight)
            } else {
                try crush.add(osd, named: osd.description, weight: weight, at: location)
            }
        }
        return
            "set item id \(osd.rawValue) name '\(osd)' weight \(formatted(weight))\(locationSuffix(location, crush)) in crush map"
    }

    struct Move: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("osd crush move", "Move an OSD, or a bucket with its contents.")
        @Argument(help: "Its name.") var name: String
        @Argument(help: ArgumentHelp("Its location.", valueName: "type=name")) var place: [String]

        /// Moves an OSD, or a bucket with everything below it.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let crush = draft.map.crush
            let item = try crush.existingItem(name)
            let location = try parseLocation(place, crush)
            guard !location.isEmpty else {
                throw CommandFailure(EINVAL, "'\(Text.short(name))' needs a destination: give TYPE=NAME")
            }
            try draft.editCRUSH { crush throws(CRUSHError) in try crush.move(name, to: location) }
            return "moved item id \(item) name '\(name)' to location\(locationSuffix(location, crush)) in crush map"
        }
    }

    struct Reweight: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("osd crush reweight", "Give an OSD another weight.")
        @Argument(help: "Its name.") var name: String
        @Argument(help: "Its weight, by convention its size in TiB.") var weight: String

        /// Sets the weight of an OSD without moving it.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let weight = try parseWeight(weight)
            let crush = draft.map.crush
            guard let osd = try crush.existingItem(name).osd else {
                throw CommandFailure(
                    EINVAL, "'\(name)' is a bucket, whose weight is the sum of its items: reweight its OSDs")
            }
            try draft.editCRUSH { crush throws(CRUSHError) in try crush.reweight(osd, to: weight) }
            return "reweighted item id \(osd.rawValue) name '\(name)' to \(formatted(weight)) in crush map"
        }
    }

    struct Remove: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "osd crush rm", "Remove an OSD or an empty bucket from the hierarchy.", aliases: ["remove"])
        @Argument(help: "Its name.") var name: String

        /// Removes an OSD or an empty bucket from the CRUSH map. A missing one is not an error, because the sender may have
        /// missed the first reply.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let crush = draft.map.crush
            guard let item = crush.item(named: name) else {
                return "'\(Text.short(name))' does not appear in the crush map"
            }
            if let bucket = crush.bucket(item), !bucket.items.isEmpty {
                throw CommandFailure(
                    ENOTEMPTY, "bucket '\(name)' still holds \(bucket.items.count) items: remove or move them first")
            }
            try draft.editCRUSH { crush throws(CRUSHError) in
                if let osd = item.osd { try crush.remove(osd) } else { try crush.removeBucket(named: name) }
            }
            return "removed item id \(item) name '\(name)' from crush map"
        }
    }

    // MARK: Classes

    struct SetClass: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("osd crush set-device-class", "Give OSDs a class, such as ssd.")
        @Argument(help: "The class.") var name: String
        @OptionGroup var osds: OSDSelector
        static let wire: WireFields = ["name": "class"]

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let osds = try osds.ids()
            var crush = draft.map.crush
            for osd in osds {
                let old = try crush.existingDevice(osd).deviceClass, detected = MonitorRecords.detectedClassKey(osd)
                // An administrator's choice overrides an automatically detected class.
                if let old, old != name, draft.records[detected] != Bytes(old) {
                    throw CommandFailure(
                        EBUSY, "\(osd) has class '\(old)' already: `osd crush rm-device-class \(osd)` removes it")
                }
                if draft.records[detected] != nil { draft.setRecord(detected, to: nil) }
                guard old != name else { continue }
                try edit(&crush) { crush throws(CRUSHError) in
                    try crush.removeDeviceClass(osd)
                    try crush.setDeviceClass(osd, to: name)
                }
            }
            draft.setCRUSH(crush)
            return "set osd(s) \(formatIDs(osds)) to class '\(name)'"
        }
    }

    struct RemoveClass: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("osd crush rm-device-class", "Remove the device class of OSDs.")
        @OptionGroup var osds: OSDSelector

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let osds = try osds.ids()
            let crush = draft.map.crush
            for osd in osds { _ = try crush.existingDevice(osd) }
            try draft.editCRUSH { crush throws(CRUSHError) in
                for osd in osds { try crush.removeDeviceClass(osd) }
            }
            return "done removing class of osd(s): \(formatIDs(osds))"
        }
    }

    struct Classes: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "osd crush class ls", "Show the classes.",
            script: CephFormat(.allOfCeph) { (view, _: Caller) in CephReport(Classes().reply(view)) })

        func reply(_ view: ClusterView) -> [String] { Set(view.map.crush.devices.compactMap(\.deviceClass)).sorted() }
    }

    struct ClassMembers: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("osd crush class ls-osd", "Show the OSDs of a class.")
        @Argument(help: "The class.") var name: String
        static let wire: WireFields = ["name": "class"]

        func reply(_ view: ClusterView) -> [Int32] {
            view.map.crush.devices.filter { $0.deviceClass == name }.map(\.id.rawValue)
        }
    }

    // MARK: Tunables

    struct AdoptTunables: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "osd crush tunables", "Set the tunables of CRUSH to those of a release of Ceph. This moves data.")
        @Argument(help: "argonaut (or legacy), bobtail, firefly, hammer, jewel (or default, optimal).")
        var profile: String

        /// Sets the tunables to those of a profile, such as `jewel`.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let crush = draft.map.crush
            guard let tunables = crush.tunables.adopting(profile: profile) else {
                let known = Tunables.profiles.keys.sorted().joined(separator: ", ")
                throw CommandFailure(
                    EINVAL, "there is no profile '\(Text.short(profile))' of tunables: there are \(known)")
            }
            try draft.editCRUSH { crush throws(CRUSHError) in try crush.setTunables(tunables) }
            return "adjusted tunables profile to \(profile)"
        }
    }

    struct ShowTunables: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "osd crush show-tunables", "Show the tunables of CRUSH.", script: CephFormat(.all, CephMapReports.tunables))

        func reply(_ view: ClusterView) -> TunablesReport { TunablesReport(view.map.crush.tunables) }
    }

    // MARK: Shared helpers

    /// Applies an edit. If CRUSH refuses it, the argument is reported as invalid.
    static func edit(
        _ crush: inout CRUSHMap, _ body: (inout CRUSHMap) throws(CRUSHError) -> Void
    ) throws(CommandFailure) {
        do throws(CRUSHError) { try body(&crush) } catch { throw CommandFailure(EINVAL, "\(error)") }
    }

    /// The location in words such as `host=pearl`.
    static func parseLocation(_ words: [String], _ crush: CRUSHMap) throws(CommandFailure) -> [TypeID: String] {
        var found: [TypeID: String] = [:]
        for argument in words {
            let parts = argument.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard parts.count == 2, !parts[1].isEmpty else {
                throw CommandFailure(EINVAL, "'\(Text.short(argument))' is not a location: give TYPE=NAME")
            }
            let type = try crush.existingType(String(parts[0]))
            guard type != .osd, found.updateValue(String(parts[1]), forKey: type) == nil else {
                throw CommandFailure(EINVAL, "the location has '\(parts[0])' twice, or that is not a bucket type")
            }
        }
        return found
    }

    private static func locationSuffix(_ location: [TypeID: String], _ crush: CRUSHMap) -> String {
        let names = location.sorted { crush.rank($0.key) < crush.rank($1.key) }.map(\.value)
        return names.isEmpty ? "" : " at " + names.joined(separator: " in ")
    }

    private static func formatIDs(_ osds: [OSDID]) -> String { osds.map { "\($0.rawValue)" }.joined(separator: ",") }

    private static func formatted(_ weight: CRUSHWeight) -> String { "\(decimalFromFixedPoint(weight.rawValue))" }

    /// A CRUSH weight, by convention in TiB, truncated to 16 fractional bits as Ceph's tools do.
    static func parseWeight(_ text: String) throws(CommandFailure) -> CRUSHWeight {
        guard let weight = CRUSHWeight(text: text), weight <= CRUSHLimits.weight else {
            throw CommandFailure(
                EINVAL,
                "the weight is '\(Text.short(text))': give TiB from 0 to \(CRUSHLimits.weight.rawValue >> 16)")
        }
        return weight
    }

    /// 16.16 fixed point as a number with five decimals.
    static func decimalFromFixedPoint(_ fixed: UInt32) -> Double {
        (Double(fixed) / 65536 * 100_000).rounded() / 100_000
    }
}

extension MapDraft {
    /// Edits the CRUSH map of the draft. If CRUSH refuses the edit, the argument is reported as invalid.
    mutating func editCRUSH(_ body: (inout CRUSHMap) throws(CRUSHError) -> Void) throws(CommandFailure) {
        var crush = map.crush
        try CRUSHCommands.edit(&crush, body)
        setCRUSH(crush)
    }
}
