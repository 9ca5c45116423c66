import Protocol
import RADOS
import S3Format
import Storage
import Synchronization
import Tasks
import Wire

/// Checks the gateway's clock, its master keys and the rules of buckets. It holds the latest findings for the health
/// URL and for the monitors.
package final class HealthChecker: Sendable {
    private enum Subject { case clock, masterKeys }

    private let instance: UInt64
    private let index: IndexPool
    private let clock: GatewayClock
    private let userDirectory: UserDirectory
    private let catalog: BucketCatalog
    private let masterKeys: MasterKeyring
    private let report: @Sendable (String) -> Void

    private let gatewayFaults = Mutex<[Subject: [String]]>([:])
    private let ruleFaults = Mutex<[Name: String]>([:])
    private let probesInFlight = SingleFlight<UInt64, Void>()

    init(
        instance: UInt64, index: IndexPool, clock: GatewayClock, userDirectory: UserDirectory, catalog: BucketCatalog,
        masterKeys: MasterKeyring, report: @escaping @Sendable (String) -> Void
    ) {
        self.instance = instance
        self.index = index
        self.clock = clock
        self.userDirectory = userDirectory
        self.catalog = catalog
        self.masterKeys = masterKeys
        self.report = report
    }

    /// The reasons why this gateway cannot serve correctly.
    package var faults: [String] { gatewayFaults.withLock { $0.values.joined().sorted() } }
    package var invalidRules: [String] { ruleFaults.withLock { $0.map { "bucket '\($0)': \($1)" }.sorted() } }
    private var faultyBuckets: [Name] { ruleFaults.withLock { Array($0.keys) } }

    /// Replaces the faults of a subject, and returns those that are new.
    private func set(_ faults: [String], of subject: Subject) -> Set<String> {
        Set(faults).subtracting(gatewayFaults.withLock { $0.updateValue(faults, forKey: subject) } ?? [])
    }

    func setInvalidRules(_ faults: [String], of bucket: Name) {
        ruleFaults.withLock { if faults.isEmpty || $0.count < S3Limits.reportedBuckets { $0[bucket] = faults.first } }
    }

    /// Whether the cluster answers in time. Concurrent callers share one request.
    func isReachable() async -> Bool {
        let reply: Void? = try? await withTimeout(S3Limits.healthTimeout, then: .abandon) { [self] in
            try await probesInFlight.run(instance) { [self] () async throws(S3Error) in
                _ = try await index.perform(
                    [.stat], on: InstanceRecord.object(instance), unless: [Errno.noEntry], "checking health")
            }
        }
        return reply != nil
    }

    /// Repeats all checks until the task is cancelled.
    package func runChecks(among jobs: PeriodicJobs) async {
        async let clock: Void = jobs.run("clock", every: S3Limits.checkPeriod) { try await checkClock() }
        async let keys: Void = jobs.run("master keys", every: S3Limits.checkPeriod) { try await checkMasterKeys() }
        // After the first run, the sweep finds new faults.
        var isFirst = true
        await jobs.run("bucket rules", every: S3Limits.checkPeriod) {
            try await checkRules(ofAllBuckets: isFirst)
            isFirst = false
        }
        _ = await (clock, keys)
    }

    /// Compares the clock with that of an OSD, which would refuse changes with a wrong time.
    private func checkClock() async throws(S3Error) {
        let call = ClassCall(IndexShardRequest.className, IndexShardRequest.clockMethod, input: .empty, changes: false)
        let before = clock.now().milliseconds
        let output = try await index.perform(
            [.call(call)], on: BucketCatalog.announcements, unless: [Errno.notSupported], "asking for the time")
        guard let osdTime = output.flatMap({ UInt64(String($0[0])) }) else { return }
        let isAhead = before > osdTime + IndexShardRequest.clockSkew
        let isBehind = clock.now().milliseconds + IndexShardRequest.lifetime < osdTime
        let fault = "its clock is \(isAhead ? "ahead of" : "behind") an OSD's, so changes fail: synchronize the clocks"
        set(isAhead || isBehind ? [fault] : [], of: .clock).forEach(report)
    }

    package func checkMasterKeys() async throws(S3Error) {
        set(try await masterKeys.findKeyFaults(), of: .masterKeys).forEach(report)
    }

    /// Checks the rules of all buckets, or only of those that had invalid rules.
    private func checkRules(ofAllBuckets isAll: Bool) async throws(S3Error) {
        for name in isAll ? try await catalog.bucketNames() : faultyBuckets where !Task.isCancelled {
            var found: [String] = []
            if let bucket = try await catalog.findBucket(name) {
                found = try await userDirectory.faults(of: bucket.settings)
            }
            setInvalidRules(found, of: name)
        }
    }
}
