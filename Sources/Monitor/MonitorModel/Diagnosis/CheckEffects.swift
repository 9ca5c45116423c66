/// What the checks mean whose details already name their cause.
enum CheckEffects {
    private struct Rule {
        let check: String
        let effect: HealthProblem.Effect
        let summary: String
        /// The checks that usually follow from this one.
        let consequences: [String]

        init(_ check: String, _ effect: HealthProblem.Effect, _ summary: String, explains consequences: String...) {
            (self.check, self.effect, self.summary, self.consequences) = (check, effect, summary, consequences)
        }
    }

    /// A cause comes before its consequences.
    private static let rules = lossRules + outageRules + redundancyRules + adviceRules

    private static let lossRules = [
        Rule("MDS_DAMAGE", .dataLost, "Files cannot be read."),
        Rule("NVME_HOST_SHARED", .dataLost, "Two machines overwrite each other's data."),
    ]

    private static let outageRules = [
        Rule(
            "MDS_ALL_DOWN", .clientsStopped, "Clients of a file system hang.", explains: "FS_DEGRADED",
            "MDS_UP_LESS_THAN_MAX"),
        Rule(
            "FS_WITH_FAILED_MDS", .clientsStopped, "Clients of some subvolumes hang.", explains: "FS_DEGRADED",
            "MDS_UP_LESS_THAN_MAX"),
        Rule("GATEWAY_REFUSED", .clientsStopped, "A gateway cannot serve its clients."),
        Rule("NVME_NO_GATEWAY", .clientsStopped, "Hosts cannot reach their NVMe disks."),
        Rule("S3_GATEWAY_FAULT", .clientsStopped, "An S3 gateway refuses requests."),
        Rule("ROLLBACK_INTERRUPTED", .clientsStopped, "An image cannot be opened."),
        Rule("CLIENT_DISPLACED", .clientsStopped, "A client has lost its image, and its writes fail."),
        Rule(
            "CLIENT_AWAITS_SPACE", .clientsStopped, "Writes wait for space.", explains: "CLIENT_REQUESTS_FAIL",
            "POOL_FULL"),
        Rule("POOL_FULL", .clientsStopped, "Clients cannot write new data.", explains: "CLIENT_REQUESTS_FAIL"),
        Rule("CLIENT_REQUESTS_FAIL", .clientsStopped, "Requests of clients fail."),
        Rule("MDS_SLOW_METADATA_IO", .clientsStopped, "Clients of a file system hang."),
        Rule("MDS_CLIENT_LATE_RELEASE", .clientsStopped, "Clients wait for a file that another one holds."),
    ]

    private static let redundancyRules = [
        Rule(
            "PG_RECOVERY_FULL", .redundancyReduced, "Missing copies cannot be restored.", explains: "PG_BACKFILL_FULL",
            "OSD_NEARFULL"),
        Rule("PG_DAMAGED", .redundancyReduced, "Copies of objects are damaged.", explains: "OSD_SCRUB_ERRORS"),
        Rule("OSD_SCRUB_ERRORS", .redundancyReduced, "Copies of objects are damaged."),
        Rule("OSD_OTHER_HISTORY", .redundancyReduced, "The copies on an OSD cannot be used."),
        Rule("OSD_SHARED_MACHINE", .redundancyReduced, "One failed machine takes several copies with it."),
        Rule("BACKUP_DAMAGED", .redundancyReduced, "A backup cannot be restored."),
        Rule("BACKUP_IDLE", .redundancyReduced, "No backups are made.", explains: "BACKUP_LATE"),
        Rule(
            "BACKUP_TARGET_AWAY", .redundancyReduced, "Backups cannot reach their target.", explains: "BACKUP_FAILED",
            "BACKUP_LATE"),
        Rule("BACKUP_FAILED", .redundancyReduced, "Backups are missing.", explains: "BACKUP_LATE"),
        Rule("BACKUP_LATE", .redundancyReduced, "Backups are late."),
        Rule(
            "MIRROR_SPLIT", .redundancyReduced, "The two sites have different writes to an image.",
            explains: "MIRROR_LAG"),
        Rule("MIRROR_IDLE", .redundancyReduced, "Nothing is copied between the sites.", explains: "MIRROR_LAG"),
        Rule(
            "MIRROR_PEER_AWAY", .redundancyReduced, "Nothing is copied between the sites.", explains: "MIRROR_FAILED",
            "MIRROR_LAG", "MIRROR_SPACE"),
        Rule(
            "MIRROR_FAILED", .redundancyReduced, "An image is not copied between the sites.", explains: "MIRROR_LAG",
            "MIRROR_SPACE"),
        Rule("MIRROR_LAG", .redundancyReduced, "Mirrored images are behind.", explains: "MIRROR_SPACE"),
        Rule("SNAP_SCHEDULE_FAILED", .redundancyReduced, "A schedule does not run."),
        Rule("SNAP_SCHEDULE_LATE", .redundancyReduced, "A schedule is late."),
    ]

    private static let adviceRules = [
        Rule("DEVICE_HEALTH", .advice, "A disk may fail soon."),
        Rule(
            "OSD_NEARFULL", .advice, "Space is running out.", explains: "PG_BACKFILL_FULL", "OSD_OVERCOMMITTED",
            "OSD_WRITES_THROTTLED"),
        Rule("POOL_NEAR_FULL", .advice, "A pool will soon reach its quota."),
        Rule("MON_DISK_LOW", .advice, "A monitor may stop soon."),
        Rule("FS_DEGRADED", .advice, "Clients of a file system wait for a moment."),
        Rule("SLOW_OPS", .advice, "Writes are slow."),
        Rule("OSD_SLOW", .advice, "Clients may be slow.", explains: "OSD_SLOW_PING_TIME_BACK"),
        Rule("OSD_SLOW_LINK", .advice, "Clients may be slow.", explains: "OSD_SLOW_PING_TIME_BACK"),
        Rule("OSD_TOO_MANY_REPAIRS", .advice, "A disk damages data."),
        Rule("DEVICE_ERRORS", .advice, "A disk has media errors."),
        Rule("DEVICE_WORN", .advice, "A disk is worn."),
        Rule("POOL_NO_REDUNDANCY", .advice, "One failed disk would lose data."),
        Rule("POOL_MIN_SIZE_ONE", .advice, "Writes may be acknowledged with one copy."),
        Rule("POOL_UNPLACEABLE", .advice, "A failed copy could not be replaced."),
        Rule("SPARE_SPACE_LOW", .advice, "After a failure, the missing copies would not fit."),
        Rule("TOO_FEW_OSDS", .advice, "There are fewer OSDs than copies."),
        Rule("TOO_FEW_HOSTS", .advice, "One failed host may take several copies with it."),
        Rule("TOO_FEW_DISKS", .advice, "One failed disk may take several copies with it."),
        Rule("OSDMAP_FLAGS", .advice, "A flag restricts what the cluster does by itself."),
        Rule("OSD_FLAGS", .advice, "Some OSDs are not replaced if they fail."),
        Rule("POOL_TOO_FEW_PGS", .advice, "A pool has too few placement groups."),
        Rule("POOL_TOO_MANY_PGS", .advice, "A pool has too many placement groups."),
        Rule("PG_NOT_DEEP_SCRUBBED", .advice, "Some data has not been verified in time."),
        Rule("JOB_FAILING", .advice, "Background work fails."),
        Rule("RECENT_CRASH", .advice, "A daemon has crashed."),
    ]

    /// Explains all checks that are left. One without a rule is advice, and its summary says enough.
    static func problems(_ findings: inout Findings) -> [HealthProblem] {
        let others = findings.unexplained.subtracting(rules.map(\.check)).sorted().map { name in
            Rule(name, .advice, Wording.sentence(findings[name]?.summary.message ?? ""))
        }
        var problems: [HealthProblem] = []
        for rule in rules + others where findings.unexplained.contains(rule.check) {
            let cause = findings.cause(of: rule.check)
            var problem = HealthProblem(
                id: rule.check, effect: rule.effect, summary: rule.summary, cause: cause == rule.summary ? "" : cause,
                remedy: findings.remedy(for: rule.check), subjects: findings.subjects(of: rule.check),
                checks: findings.explainRest([rule.check] + rule.consequences))
            problem.name(findings.values(of: "IMAGE", in: rule.check))
            problems.append(problem)
        }
        return problems
    }
}
