/// A feature whose data cannot be read by programs below a certain `FormatLevel`. The raw value describes the feature
/// in error messages.
package enum ClusterFeature: String, CaseIterable, Sendable {
    case formerImageNames = "a former name of an image"
    case snapshotListings = "a listing of the objects of snapshots"
    case requestTimes = "a report of slow requests"
    case rollbackDetection = "the detection of rolled-back disks"
    case keyRenewal = "the renewal of keys"
    case monitorDiskReports = "a report of a monitor's free space"
    /// Monitors store the level, and tell each other the levels of their clients.
    case levelsInQuorum = "a level in the monitors' records"

    case optionalImageFeatures = "an image without exclusive-lock, or with deep-flatten"
    case externalImports = "an import by librbd"
    case addressBlocklist = "an address in the blocklist"
    case aes256kKeys = "a key of type aes256k"
    case cephClientSettings = "a setting of Ceph's clients"
    case globalIDsInTickets = "a global_id in a ticket"
    case diskFaultReports = "a report of a disk's faults"
    case longRetention = "a schedule that keeps months or years"
    /// Monitors know which pools have schedules, and check a pool themselves before they delete it.
    case poolDeletionChecks = "a check of a pool before its deletion"
    case uploadConditions = "a condition at the start of an upload"

    case storeFormat6 = "format 6 of the stores"
    case separateJournals = "a journal on another device"

    case replicaReads = "a read from a replica"
    case flatWrites = "the flat form of overwrites"

    case diskEncryption = "an encrypted disk"
    case diskHealth = "the health of disks"
    case detectedDeviceClasses = "a detected device class"
    /// The balancer, and automatic `pg_num`.
    case rebalancing = "automatic rebalancing"
    case usageHistory = "the history of usage"
    case clusterName = "a name of the cluster"

    case erasureCoding = "erasure coding"

    case backups = "a backup"
    case mirroring = "a mirror"

    case bucketSettings = "a setting of a bucket"
    case objectExtensions = "a tag or the encryption of an object"
    case restrictedS3Keys = "a restricted key"
    case swiftAPI = "this request of Swift"

    case fileSystems = "a file system"

    /// Log entries list the blocks that they change. Recovery and exports send only the blocks that differ from another
    /// version.
    case deltaTransfers = "a transfer of changed blocks"
    case writeRefusals = "a replica's refusal of a write"
    case primaryHandover = "the handover of a full primary"
    /// Objects list the blocks that were given up, and a primary reads single blocks of other copies.
    case lostBlocks = "a record of lost blocks"
    case shardsPerDomain = "crush-osds-per-failure-domain"
    case autoscaleFlag = "the flag noautoscale"
    case attachments = "an attachment"
    /// Headers list the devices that have written to their images.
    case numberedConnections = "a numbered connection"
    /// The record of a blocklisted session says whether its gateway may open the image again.
    case reopenedSessions = "the reopening of an image"
    /// The trash lists the images that are in groups.
    case groupsInTrash = "a mark of a grouped image"
    /// A backup records its origin and the pool-wide backup run that it belongs to. Schedules can verify backups, and
    /// expire the backups of removed images.
    case poolBackups = "this option of a backup schedule"
    /// The copy of a removed image has a note that lets the mirror remove it from the trash.
    case expiringCopies = "the expiry of a copy"
    /// The index of S3 records its data pool, the check values of master keys, and the names of removed users.
    case s3Registry = "the registry of S3"
    case morePolicyConditions = "this condition of a policy"
    /// A file system's session records that its client has not confirmed a revocation.
    case staleSessions = "a stale session"
    /// A subvolume may have the name of a removed one that is kept for its snapshots.
    case restoredSubvolumes = "restoring a subvolume in place"
    case subvolumeGroupQuotas = "a quota for a subvolume group"
    case subvolumeKeys = "a key for a subvolume"
    case crashReports = "a crash report"
    case networkProbes = "a probe of the network"
    case s3GatewayRecords = "the record of an S3 gateway"
    /// OSDs report the latencies of their disks and links, and the map says which OSDs are set aside.
    case slowOSDs = "setting a slow OSD aside"
    case deadHostDetection = "the quick detection of dead hosts"
    case stretchMode = "stretch mode"
    case parentCache = "the cache of parents"
    /// The map has the settings of pools, and stores have format 7.
    case compression = "compression"
    /// Monitors keep its settings and users, and log lines name their user and their pool.
    case dashboard = "the dashboard"
    case webhook = "a webhook"

    /// An attachment may name a host id, and wait for space.
    case attachmentOptions = "an attachment with --host-id or --wait-for-space"
    case rollbackIndex = "the index of rollbacks"
    /// The record of a session on a shared image names the connection of its device.
    case sharedDeviceSessions = "fencing a device on a shared image"
    /// Heartbeats are padded, clients report the OSDs that they cannot reach, and the map has `OSDRecord.isAvoided`.
    case brokenLinks = "the handling of broken links"
    /// Stores have format 8: they count their space, pack scattered blocks, and may have several block files.
    case spaceCounts = "the count of space"
    /// The trash marks deleted parents as final, and sessions drop their cached blocks before a parent loses data.
    case reclaimedParents = "freeing the data of deleted parents"
    /// Stores index the data objects of images, and list those that have changed since a snapshot.
    case imageIndex = "the index of images' objects"
    /// An increment of the map leaves out the snapshots that earlier epochs have removed.
    case smallIncrements = "small increments of the map"
    /// Monitors drop old epochs that have moved no PG, and send each other the gaps.
    case droppedEpochs = "dropping old epochs"
    /// A degraded PG remembers the blocks that its trimmed log entries have changed, and backfill sends only those.
    case changeHistory = "the history of changed blocks"
    /// Backups store their tables in pages, and small changes as patches.
    case pagedBackups = "a backup in format 2"
    /// Headers list the ranges whose objects were given up.
    case lostRanges = "a record of lost ranges"
    /// The encryption setting of a bucket may block types of encryption, and need not have a default.
    case blockedEncryptionTypes = "BlockedEncryptionTypes"
    /// An inode records several of its hard links.
    case recordedLinks = "the record of hard links"
    /// Removed images, snapshots and pools are kept for a while.
    case undo = "undo"
    /// Monitors answer what a command would change, without changing it.
    case plans = "the plan of a monitor's command"
    /// The audit log has the host and the plan of each destructive step, and a share for each user.
    case auditedSteps = "the log of destructive steps"
    /// Monitors keep the dashboard's jobs.
    case clusterJobs = "a job of the cluster"
    /// OSDs store what a rebuild of the monitors needs, and follow only the newest generation of monitors.
    case monitorRebuild = "rebuilding the monitors"
    case monitorBackups = "a schedule of monitor backups"
    case downTimes = "the time at which an OSD went down"
    /// Monitors keep several receivers of alerts, and what each has been told.
    case alertReceivers = "this option of a webhook"
    case dashboardTokens = "an API token"
    case dashboardProxies = "a trusted proxy of the dashboard"

    /// The level that introduces the feature.
    package var level: FormatLevel { FormatLevel(rawValue: levelNumber) }

    private var levelNumber: UInt8 {
        switch self {
        case .formerImageNames, .snapshotListings, .requestTimes, .rollbackDetection, .keyRenewal, .monitorDiskReports,
            .levelsInQuorum:
            2
        case .optionalImageFeatures, .externalImports, .addressBlocklist, .aes256kKeys, .cephClientSettings,
            .globalIDsInTickets, .diskFaultReports, .longRetention, .poolDeletionChecks, .uploadConditions:
            3
        case .storeFormat6, .separateJournals: 4
        case .replicaReads, .flatWrites: 5
        case .diskEncryption, .diskHealth, .detectedDeviceClasses, .rebalancing, .usageHistory, .clusterName: 6
        case .erasureCoding: 7
        case .backups, .mirroring: 8
        case .bucketSettings, .objectExtensions, .restrictedS3Keys, .swiftAPI: 9
        case .fileSystems: 10
        case .deltaTransfers, .writeRefusals, .primaryHandover, .lostBlocks, .shardsPerDomain, .autoscaleFlag,
            .attachments, .numberedConnections, .reopenedSessions, .groupsInTrash, .crashReports, .networkProbes,
            .s3GatewayRecords, .poolBackups, .expiringCopies, .s3Registry, .morePolicyConditions, .staleSessions,
            .restoredSubvolumes, .subvolumeGroupQuotas, .subvolumeKeys, .slowOSDs, .deadHostDetection,
            .stretchMode, .parentCache, .compression, .dashboard, .webhook:
            11
        case .attachmentOptions, .rollbackIndex, .sharedDeviceSessions, .brokenLinks, .spaceCounts, .reclaimedParents,
            .imageIndex, .smallIncrements, .droppedEpochs, .changeHistory, .pagedBackups, .lostRanges,
            .blockedEncryptionTypes, .recordedLinks, .undo, .plans, .auditedSteps, .clusterJobs, .monitorRebuild,
            .monitorBackups, .downTimes, .alertReceivers, .dashboardTokens, .dashboardProxies:
            12
        }
    }
}

extension FormatLevel {
    /// Whether all programs of this level can read the feature.
    package func supports(_ feature: ClusterFeature) -> Bool { self >= feature.level }

    /// Why a cluster of this level refuses the feature, and what to do; nil if it supports it. The errno is EOPNOTSUPP.
    /// `subject` replaces the feature's own name.
    package func refusal(of feature: ClusterFeature, subject: String? = nil) -> String? {
        guard !supports(feature) else { return nil }
        return "\(subject ?? feature.rawValue) needs level \(feature.level), and the cluster has level \(self): "
            + "upgrade all daemons and clients to \(feature.level.release), and wait for mon_level_delay"
    }
}
