import CommandSupport
import Monitor
import Reports
import Wire

extension DriveReport {
    /// The part of smartctl's JSON that is used, for ATA, SCSI and NVMe.
    private struct SMART: Report {
        struct Status: Codable { var passed: Bool? }
        struct NVMe: Codable {
            var percentageUsed: UInt64?
            var mediaErrors: UInt64?
        }
        struct Attributes: Codable { var table: [Attribute]? }
        struct Attribute: Codable {
            struct Raw: Codable { var value: UInt64 }
            var id: Int?
            var name: String
            var value: UInt64?
            var raw: Raw?
        }
        struct Errors: Codable { var totalUncorrectedErrors: UInt64? }

        var modelName: String?
        var scsiModelName: String?
        var serialNumber: String?
        var smartStatus: Status?
        var nvmeSmartHealthInformationLog: NVMe?
        var ataSmartAttributes: Attributes?
        var scsiPercentageUsedEnduranceIndicator: UInt64?
        var scsiGrownDefectList: UInt64?
        var scsiErrorCounterLog: [String: Errors]?
    }

    /// Attributes of ATA drives are chosen by name, because vendors use the same numbers for different things.
    private static let errorAttributes: Set<String> = [
        "Reallocated_Sector_Ct", "Reallocate_NAND_Blk_Cnt", "Reported_Uncorrect", "Uncorrectable_Error_Cnt",
        "Current_Pending_Sector",
    ]
    /// The normalised value of these falls from 100 as the drive wears.
    private static let lifeAttributes: Set<String> = [
        "Wear_Leveling_Count", "Media_Wearout_Indicator", "Percent_Lifetime_Remain", "SSD_Life_Left",
        "Percent_Life_Remaining", "Remaining_Lifetime_Perc", "Lifetime_Remaining", "Perc_Rated_Life_Remain",
    ]
    /// On Western Digital drives, this attribute has a name from `lifeAttributes`, but its value rises with wear.
    private static let risingAttribute = 230

    /// Reads a drive's SMART data. The report is empty if smartctl is missing, or if the drive does not support SMART.
    init(of device: String) {
        // The exit status also encodes findings, so only the output counts.
        let arguments = [
            "timeout", "60", "smartctl", "--json", "--info", "--health", "--attributes", "--log=error", device,
        ]
        self.init(smartctl: Subprocess.run(arguments, includesStderr: false, textLimit: 1 << 20)?.text ?? "")
    }

    package init(smartctl json: String) {
        self.init()
        guard let smart = try? SMART(json: Bytes(json)) else { return }
        (model, serial, passed) = (
            smart.modelName ?? smart.scsiModelName, smart.serialNumber, smart.smartStatus?.passed
        )
        let attributes = smart.ataSmartAttributes?.table ?? [], nvme = smart.nvmeSmartHealthInformationLog
        let life = attributes.filter { Self.lifeAttributes.contains($0.name) && $0.id != Self.risingAttribute }
            .compactMap(\.value).min()
        wear = nvme?.percentageUsed ?? smart.scsiPercentageUsedEnduranceIndicator ?? life.map { 100 - min(100, $0) }
        // Some drives keep other values in the upper bits of a raw value.
        var counts = attributes.filter { Self.errorAttributes.contains($0.name) }.compactMap(\.raw).map {
            $0.value & 0xffff
        }
        counts += [nvme?.mediaErrors, smart.scsiGrownDefectList].compactMap(\.self)
        counts += smart.scsiErrorCounterLog?.values.compactMap(\.totalUncorrectedErrors) ?? []
        errors = counts.isEmpty ? nil : counts.reduce(0, &+)
    }
}
