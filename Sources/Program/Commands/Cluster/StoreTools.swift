import CommandSupport
import Glibc
import OSD
import ObjectStore
import Reports
import StoreCheck
import Wire

extension StoreContents: Report {}
extension StoreFinding: Report {}
extension TransferSummary: Report {}

/// The OSD and cluster that a store belongs to, and a summary of its contents.
struct StoreSummary: Report, Hashable, Sendable {
    /// The OSD's name.
    var osd: String
    /// The id of the cluster.
    var cluster: String
    /// The id of the store.
    var store: String
    /// A summary of the store's contents.
    var contents: StoreContents
}

/// The result of a check of a store.
struct StoreVerdict: Report, Hashable, Sendable {
    /// What was checked.
    var contents: StoreContents
    /// The errors that were found; at most `StoreTools.listedFindings`. `contents.findings` counts all of them.
    var findings: [StoreFinding]
}

/// `nacre osd store …`: inspects the store of an OSD that is not running.
struct StoreTools {
    /// How many findings a result in JSON lists.
    static let listedFindings = 10_000

    private let output: Output
    private let progress: ProgressLine?

    /// Prints results to `output`, and the progress of long operations to `progress`.
    init(output: Output, progress: ProgressLine?) {
        self.output = output
        self.progress = progress
    }

    /// Checks every key, every reference and, unless `isQuick`, every block of data. Shows each finding, and at the end
    /// throws with status 1 if there was one.
    func check(directory: String, isQuick: Bool) throws(CommandError) {
        var listed: [StoreFinding] = []
        let contents = try runStoreCheck(directory, readingData: !isQuick, name: "Checking store") { finding in
            if listed.count < Self.listedFindings { listed.append(finding) }
            if output.format == .plain { output.show(line: Self.text(of: finding)) }
        }
        output.show(StoreVerdict(contents: contents, findings: listed)) { verdict in
            Self.text(of: verdict.contents)
                + (isQuick ? "data was not read\n" : "\(verdict.contents.verifiedBlocks) blocks verified\n")
        }
        guard contents.findings == 0 else {
            throw CommandError(
                errno: 1,
                "\(contents.findings) findings in the store \(directory): if its peers are healthy, recreate this OSD")
        }
    }

    /// Checks like `check`, and shows for each finding what would repair it. At the end, shows which objects must be
    /// recovered from other OSDs. Throws with status 1 if there was a finding.
    func showRepairReport(directory: String, isQuick: Bool) throws(CommandError) {
        var report = RepairReport()
        let contents = try runStoreCheck(directory, readingData: !isQuick, name: "Checking store") { finding in
            report.add(finding)
            if output.format == .plain { output.show(line: Self.text(of: finding) + "\n    " + finding.remedy.text) }
        }
        report.findings = contents.findings
        output.show(report) { $0.text }
        guard contents.findings == 0 else {
            throw CommandError(errno: 1, "\(contents.findings) findings in the store \(directory)")
        }
    }

    /// Exports the store's PGs, or the one that `only` names, to the file `path` or to standard output (`-`). The file
    /// appears only when it is complete.
    func export(directory: String, only: String?, to path: String) throws(CommandError) {
        let pg = try only.map { text throws(CommandError) in try Self.parsePGID(text) }
        let file = try ExportFile(path)
        let summary: TransferSummary
        do throws(StoreError) {
            summary = try StoreDirectory(directory, holdsStore: true).export(only: pg) { bytes throws(StoreError) in
                try file.write(bytes)
            }
            try file.finish()
        } catch {
            file.abandon()
            throw CommandError(errno: error.status, error.description)
        }
        // Standard output contains the export, so nothing else may be written to it.
        if path != "-" { output.show(summary) { Self.text(of: $0, "exported") } }
    }

    /// Adds the PGs of an export to the store. The export is the file `path`, or standard input (`-`), which must be a
    /// file. Writes nothing unless everything can be added.
    func importPGs(directory: String, from path: String) throws(CommandError) {
        let file = try ImportFile(path)
        let summary = try withCommandErrors { () throws(StoreError) in
            try StoreDirectory(directory, holdsStore: true).importPGs { () throws(StoreError) in
                try file.rewind()
                return file.read
            }
        }
        output.show(summary) { Self.text(of: $0, "imported") }
    }

    private static func parsePGID(_ text: String) throws(CommandError) -> PGID {
        guard let pg = PGID(text) else {
            throw CommandError(errno: EINVAL, "'\(text)' is no placement group: say POOL.SEED, as 3.1f")
        }
        return pg
    }

    private static func text(of summary: TransferSummary, _ verb: String) -> String {
        "\(verb) \(summary.groups) PGs, \(summary.objects) objects, "
            + (summary.shards > 0 ? "\(summary.shards) shards, " : "")
            + "\(TextFormat.bytes(summary.dataBytes)) of data\n"
    }

    /// Shows the owner and the contents of a store.
    func stat(directory: String) throws(CommandError) {
        let identity = try withCommandErrors { () throws(StoreError) in
            try StoreDirectory(directory, holdsStore: true).identity()
        }
        let contents = try runStoreCheck(directory, readingData: false, name: "Reading store") { _ in }
        let summary = StoreSummary(
            osd: identity.osd.description, cluster: identity.cluster.description, store: identity.store.description,
            contents: contents)
        output.show(summary) {
            "\($0.osd)\ncluster \($0.cluster)\nstore \($0.store)\n" + Self.text(of: $0.contents)
        }
    }

    private func runStoreCheck(
        _ directory: String, readingData: Bool, name: String, _ report: @escaping (StoreFinding) -> Void
    ) throws(CommandError) -> StoreContents {
        do {
            let contents = try withCommandErrors { () throws(StoreError) in
                try StoreDirectory(directory, holdsStore: true).check(
                    readingData: readingData,
                    progress: { progress?.show(name, UInt64($0 * 1000), 1000) }, report: report)
            }
            progress?.end(name, "done")
            return contents
        } catch {
            progress?.end(name, "failed")
            throw error
        }
    }

    private func withCommandErrors<Value>(_ body: () throws(StoreError) -> Value) throws(CommandError) -> Value {
        do throws(StoreError) { return try body() } catch {
            throw CommandError(errno: error.status, error.description)
        }
    }

    private static func text(of finding: StoreFinding) -> String {
        "\(finding.kind.rawValue): " + (finding.object.map { "object \($0): " } ?? "") + finding.detail
    }

    private static func text(of contents: StoreContents) -> String {
        let unit: UInt64 = UInt64(StoreLimits.unitSize)
        let used = TextFormat.bytes(UInt64(contents.units) * unit),
            all = TextFormat.bytes(UInt64(contents.allUnits) * unit)
        let shards = contents.shards > 0 ? "\(contents.shards) shards, " : ""
        var text = "\(contents.objects) objects, \(shards)\(contents.groups) PGs, \(contents.omapKeys) omap keys\n"
        text +=
            "\(used) of \(all) allocated, \(TextFormat.bytes(UInt64(contents.blocks * StoreLimits.blockSize))) of data\n"
        if contents.uncounted > 0 { text += "\(contents.uncounted) objects are not counted and indexed yet\n" }
        if contents.replayedRecords > 0 { text += "\(contents.replayedRecords) records of the journal replayed\n" }
        return text
    }
}
