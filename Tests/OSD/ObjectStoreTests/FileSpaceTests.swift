import ObjectStore
import Testing

@Suite struct FileSpaceTests {
    /// Kernels that lose durable io_uring writes to btrfs, and fixed kernels of the same series, as distributions name
    /// them.
    @Test(arguments: [
        ("5.15.77", "", true), ("5.15.78", "", false), ("5.14.21-150500.55.7-default", "", false),
        ("5.10.0-20-amd64", "#1 SMP Debian 5.10.158-2 (2022-12-13)", false), ("5.19.17-2-pve", "", true),
        ("6.0.0-3-amd64", "#1 SMP PREEMPT_DYNAMIC Debian 6.0.7-1 (2022-11-05)", true),
        ("6.0.0-4-amd64", "#1 SMP PREEMPT_DYNAMIC Debian 6.0.8-1 (2022-11-11)", false),
        ("5.15.0-50-generic", "Ubuntu 5.15.0-50.56-generic 5.15.60", true),
        ("5.15.0-91-generic", "Ubuntu 5.15.0-91.101-generic 5.15.131", false), ("6.1.0-18-amd64", "", false),
        ("6.18.44", "", false),
    ])
    func kernelsThatLoseBtrfsWritesAreDetected(release: String, more: String, loses: Bool) throws {
        let kernel = try #require(KernelVersion([release, more]))
        #expect(kernel.losesWritesToBtrfs == loses, "\(kernel)")
    }

    @Test func unknownReleaseNameHasNoVersion() { #expect(KernelVersion(["next", "#1 SMP"]) == nil) }
}
