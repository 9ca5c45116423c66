import Protocol
import RADOS
import RBD
import Storage
import Wire

/// The status of one image, as a site's mirror service last reported it.
package struct MirrorReport: Hashable, Sendable {
    /// Nil if the site has no copy yet.
    package var role: ImageMirror.Role?
    /// The newest mirror snapshot that the site has.
    var newest: Name?
    /// The mirror snapshot that a promotion would roll back to, and its time. The primary may remove older ones.
    var base: Name?
    package var baseTime: UInt64 = 0
    /// The time of the other site's newest mirror snapshot.
    package var sourceTime: UInt64 = 0
    /// How much of the current diff has been copied; nil if none is being copied.
    package var percent: UInt8?
    /// The size and the duration of the last diff, or of the current one so far.
    package var bytes: UInt64 = 0
    package var milliseconds: UInt64 = 0
    /// Why the last attempt failed; empty if it did not.
    package var problem = ""
    package var time: UInt64 = 0

    init() {}

    /// Updates the role and the snapshots from the image's header.
    mutating func update(from image: MirroredImage) {
        role = image.mirror.role
        newest = image.rounds.last?.name
        base = image.mirror.role == .secondary ? image.mirror.base : nil
        baseTime = UInt64(image.round(image.mirror.isCopy ? image.mirror.base : newest)?.created.seconds ?? 0)
    }

    init(decoding bytes: Bytes) throws(WireError) {
        func name(_ r: inout ByteReader) throws(WireError) -> Name {
            try r.readName(atMost: ImageLimits.snapshotNameBytes)
        }
        var reader = ByteReader(bytes)
        self = try reader.versioned("report of a mirror", supported: 1) { r, _ throws(WireError) in
            var report = MirrorReport()
            report.role = ImageMirror.Role(rawValue: try r.readU8())
            (report.newest, report.base) = (try r.readOptional(name), try r.readOptional(name))
            (report.baseTime, report.sourceTime) = (try r.readU64(), try r.readU64())
            (report.bytes, report.milliseconds, report.time) = (try r.readU64(), try r.readU64(), try r.readU64())
            report.percent = try r.readOptional { r throws(WireError) in try r.readU8() }
            report.problem = try r.readString(atMost: 4 * MirrorLimits.problemLength)
            return report
        }
    }

    var encoded: Bytes {
        .encoding { writer in
            writer.versioned(1) { w in
                w.writeU8(role?.rawValue ?? 0)
                for name in [newest, base] { w.writeOptional(name) { $0.writeName($1) } }
                for number in [baseTime, sourceTime, bytes, milliseconds, time] { w.writeU64(number) }
                w.writeOptional(percent) { $0.writeU8($1) }
                w.writeString(
                    String(String.UnicodeScalarView(problem.unicodeScalars.prefix(MirrorLimits.problemLength))))
            }
        }
    }
}

/// The object `nacre_mirror.GLOBAL_ID`, in which the sites exchange status reports on an image. The other site may
/// write only to these objects, so their contents must never cause data to be changed or lost.
struct StatusMailbox: Sendable {
    enum Author: String {
        /// The service of the site that stores the object.
        case own
        case peer
    }

    private let store: ImageStore
    private let object: ObjectName

    init(of globalID: UniqueID, in store: ImageStore) {
        (self.store, object) = (store, ObjectName("nacre_mirror.\(globalID)"))
    }

    /// A report that cannot be read counts as missing.
    func readReport(by author: Author) async throws(RBDError) -> MirrorReport? {
        try await store.value(Bytes(author.rawValue), of: object).flatMap { try? MirrorReport(decoding: $0) }
    }

    func save(_ report: MirrorReport, by author: Author) async throws(RBDError) {
        var report = report
        report.time = UInt64(store.now().seconds)
        try await store.perform(
            [.setOmap(entries: [KeyValue(Bytes(author.rawValue), report.encoded)])], on: object, "")
    }

    func remove() async throws(RBDError) { try await store.removeObject(object, "") }

    // MARK: The successor of a demoted image

    private static let successorKey = Bytes("successor")

    private static func encodeClaim(_ demotion: Name, _ site: UniqueID) -> Bytes { Bytes("\(demotion) \(site)") }

    private static func claimingSite(_ value: Bytes?, _ demotion: Name) -> UniqueID? {
        let fields = value.map { String($0).split(separator: " ") } ?? []
        return fields.count == 2 && fields[0] == demotion.text ? UniqueID(String(fields[1])) : nil
    }

    /// Claims the right to be promoted after a demotion. False if the other site has claimed it first.
    func claimPromotion(_ demoted: MirroredImage, for site: UniqueID) async throws(RBDError) -> Bool {
        guard let demotion = demoted.mirror.base else { return false }
        for _ in 0..<ImageLimits.attempts {
            let old = try await store.value(Self.successorKey, of: object)
            if let successor = Self.claimingSite(old, demotion) { return successor == site }
            // Check that this demotion is still current, so that the claim for a later one is not overwritten.
            let now = try await demoted.reloaded().mirror
            guard now.role == .demoted, now.base == demotion else { return false }
            let steps: [ObjectOperation] = .swap(
                Self.successorKey, from: old, to: Self.encodeClaim(demotion, site), after: [.create(exclusive: false)])
            if try await store.performGuarded(steps, on: object, demoted.info.name) { return true }
        }
        throw .contended(demoted.label)
    }
}
