import ClusterMap
import Consensus
import Foundation
import ImageFormat
import Messenger
import MonitorModel
import NBD
import Protocol
import RBD
import S3Format
import Sites
import Storage
import Testing
import Wire

/// A round trip cannot find a mistake in a list of fields, because both directions share it. So `Samples.txt` pins bytes
/// of each `WireRecord`, with the values that they stand for.
@Suite struct PinnedFieldsTests {
    /// The samples of these records also contain the records that are only used within them.
    private let records: [any WireRecord.Type] = [
        // The map
        Endpoint.self, ErasureScheme.self, KnownEpoch.self, MonitorRecord.self, OSDMap.Increment.self,
        ClusterMap.Pool.self, PoolSnapshots.self,
        // Reports and commands
        ActingRequest.self, CommandReply.self, CommandRequest.self, CompressionUsage.self, DaemonSettings.self,
        GatewayReport.self, LatencyReport.self, LinkFault.self, LoadedClass.self, MapUpdate.self, OSDBoot.self,
        OSDFailure.self, OSDPerformance.self, OSDStatistics.self, OperationTimes.self, PGStatistics.self,
        ReachabilityReport.self, ScheduleReport.self, StoreLocation.self, TicketGrant.self,
        // PGs and objects
        BlockRead.self, InconsistencyListing.self, InconsistentObject.self, LeasePromise.self, MissingObject.self,
        NotifyResult.self, PGReport.self, Protocol.ObjectLock.Request.self, Protocol.ObjectLock.State.self,
        ScrubEntry.self, ScrubRecord.self, SpaceCount.self, UnfoundListing.self, UnfoundObject.self, Watcher.self,
        // Sessions and sites
        Hello.self, Identity.self, SiteTerm.self, SiteToken.self, Welcome.self, WitnessSetting.self,
        // Monitors
        Accepted.self, Ballot.self, Consensus.Entry.self, GatewayRecord.self, HealthMute.self, LogLine.self,
        PromiseWatermark.self, QuorumHeartbeat.self,
        // Images
        ActivePaths.self, DeviceConnection.self, DeviceHistory.self, ImageChild.self, ImageMirror.self,
        ImageOwner.self, ImageParent.self, ImageSnapshot.self, ImageStatistics.self, ImageUseReport.self,
        NegotiatedOptions.self, OpenHandleRecord.self, PausedNegotiation.self, ScheduleProgress.self,
        ServedClients.self, SlowRequest.self, TrashEntry.self,
        // S3
        BodyID.self, BucketRecord.self, IndexShardOutcome.self, IndexShardRange.self, IndexShardRequest.self,
        IndexShardReshape.self, IndexShardUsage.self, KeyRecord.self, KeyScope.self, LifecycleProgress.self,
        Manifest.self, ObjectDetails.self, ObjectEntry.self, OwnedBucket.self, PartRecord.self,
        S3Format.ObjectLock.self, UploadRecord.self, UserRecord.self, VersionChange.self, VersionHistory.self,
        VersionLookup.self,
    ]

    private struct Sample {
        let record: any WireRecord.Type
        let input: Bytes
        let output: Bytes
        let values: [Substring]
    }

    private let samples: [Sample]

    init() throws {
        let file = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "Samples.txt")
        let named = Dictionary(uniqueKeysWithValues: records.map { ("\($0)", $0) })
        let lines = try String(contentsOf: file, encoding: .utf8).split(separator: "\n")
        samples = try lines.filter { !$0.hasPrefix("#") }.map { line in
            let columns = line.split(separator: "\t", omittingEmptySubsequences: false)
            let input = try #require(Bytes(hexadecimal: columns[1]))
            return Sample(
                record: try #require(named[String(columns[0])]), input: input,
                output: columns[2] == "=" ? input : try #require(Bytes(hexadecimal: columns[2])),
                values: columns[3].split(separator: " "))
        }
    }

    /// The stored properties in the order of their declarations. Names are left out, so that they can change.
    private func values(in value: Any) -> [String] {
        if type(of: value) == Bytes.self, let bytes = value as? Bytes { return ["'\(bytes.hexadecimal)'"] }
        let mirror = Mirror(reflecting: value)
        guard !mirror.children.isEmpty else { return ["'\(value)'".replacing(" ", with: "_")] }
        let children = mirror.children.map { values(in: $0.value) }
        guard mirror.displayStyle == .dictionary || mirror.displayStyle == .set else { return children.flatMap { $0 } }
        return children.sorted { $0.lexicographicallyPrecedes($1) }.flatMap { $0 }
    }

    @Test func everyRecordHasASample() {
        #expect(Set(samples.map { "\($0.record)" }) == Set(records.map { "\($0)" }))
    }

    @Test func pinnedBytesDecodeToTheirValues() throws {
        for sample in samples {
            let found = values(in: try sample.record.init(decoding: sample.input))
            // A record may have gained properties since.
            var unmatched = sample.values[...]
            for value in found where unmatched.first == value[...] { unmatched.removeFirst() }
            #expect(unmatched.isEmpty, "\(sample.record) \(sample.input.hexadecimal) is \(found)")
        }
    }

    @Test func decodedRecordsEncodeToThePinnedBytes() throws {
        for sample in samples {
            let encoded = try sample.record.init(decoding: sample.input).encoded
            #expect(encoded.hexadecimal == sample.output.hexadecimal, "\(sample.record)")
        }
    }
}
