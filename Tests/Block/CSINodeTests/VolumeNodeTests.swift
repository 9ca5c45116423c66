import CSINode
import CSIVolumes
import CSIWire
import GRPC
import KernelMapping
import Testing

@Suite struct VolumeNodeTests {
    @Test(arguments: [FakeNode.Content.empty, .foreign])
    func volumeWithoutTheMarkIsNeverFormatted(content: FakeNode.Content) async {
        let kubelet = Kubelet()
        (kubelet.node.state.isMarked, kubelet.node.state.content) = (false, content)
        #expect(await status { try await kubelet.stage() } == .failedPrecondition)
        #expect(kubelet.node.state.content == content && kubelet.isClean)
    }

    @Test(arguments: Kubelet.kinds) func readersKeepTheMark(kind: String) async {
        let kubelet = Kubelet(kind: kind)
        kubelet.node.state.attachments = [1: true]
        #expect(await status { try await kubelet.publish() } == (kind == "block" ? nil : .failedPrecondition))
        #expect(kubelet.node.state.isMarked && kubelet.node.state.content == .empty)
    }

    @Test(arguments: [false, true]) func largerCloneGrowsUnlessReadOnly(isReadOnly: Bool) async throws {
        let kubelet = Kubelet(mode: isReadOnly ? .multiNodeReaderOnly : .singleNodeWriter)
        (kubelet.node.state.isMarked, kubelet.node.state.content) = (false, .fileSystem(.ext4, size: 1))
        try await kubelet.stage()
        try await kubelet.publish()
        let state = kubelet.node.state
        #expect(state.content == .fileSystem(.ext4, size: isReadOnly ? 1 : state.size))
        #expect(Set(state.devices.map(\.isReadOnly) + state.mounts.map(\.isReadOnly)) == [isReadOnly])
        #expect(await status { try await kubelet.expand(to: 1) } == (isReadOnly ? .invalidArgument : nil))
    }

    @Test func volumeIsMountedWithItsOwnFileSystem() async throws {
        let kubelet = Kubelet(kind: "ext4")
        (kubelet.node.state.isMarked, kubelet.node.state.content) = (false, .fileSystem(.xfs, size: 1))
        for _ in 0..<2 { try await kubelet.stage() }
        try await kubelet.publish()
        #expect(kubelet.node.state.mounts.map(\.fileSystem) == [.xfs, .xfs])
        #expect(kubelet.node.state.content == .fileSystem(.xfs, size: kubelet.node.state.size))
    }

    @Test(arguments: ["norecovery", "noatime,noload"]) func journalIsNeverSkipped(option: String) async throws {
        var kubelet = Kubelet(flags: [option])
        #expect(await status { try await kubelet.stage() } == .invalidArgument)
        #expect(kubelet.isClean && kubelet.node.state.content == .empty)
        (kubelet.node.state.isMarked, kubelet.node.state.content) = (false, .fileSystem(.ext4, size: 1))
        (kubelet.mode, kubelet.node.state.needsReplay) = (.multiNodeReaderOnly, true)
        #expect(await status { try await kubelet.stage() } == .failedPrecondition)
        kubelet.node.state.replayer = 1
        try await kubelet.stage()
        #expect(!kubelet.node.state.needsReplay)
    }

    @Test func volumeStaysNewIfMkfsMakesNothing() async {
        let kubelet = Kubelet(attributes: ["mkfsOptions": "-n"])
        #expect(await status { try await kubelet.stage() } == .invalidArgument)
        #expect(kubelet.node.state.isMarked && kubelet.isClean)
    }

    @Test func copyOfTheMountDoesNotKeepTheDevice() async throws {
        let kubelet = Kubelet()
        try await kubelet.stage()
        kubelet.node.state.hasMountCopy = true
        try await kubelet.unstage()
        #expect(kubelet.isClean)
    }

    @Test func expansionWaitsForTheDevice() async throws {
        let kubelet = Kubelet()
        try await kubelet.publish()
        #expect(await status { try await kubelet.expand(to: 2 << 30) } == .outOfRange)
        kubelet.node.state.size = 3 << 30
        #expect(try await kubelet.expand(to: 2 << 30) == 3 << 30)
        #expect(kubelet.node.state.content == .fileSystem(.ext4, size: 3 << 30))
    }

    @Test func rawReaderGetsAReadOnlyDevice() async throws {
        let kubelet = Kubelet(kind: "block")
        try await kubelet.publish()
        try await kubelet.publish(at: "/reader", isReadOnly: true)
        #expect(kubelet.node.state.devices.map(\.isReadOnly) == [false, true])
        #expect(kubelet.node.state.mounts.map(\.device) == [0, 1])
        #expect(try await kubelet.expand(to: 1, at: "/stage") == 1 << 30)
    }

    @Test(arguments: Kubelet.kinds) func newAttachmentGetsANewDevice(kind: String) async throws {
        var kubelet = Kubelet(kind: kind, mode: .singleNodeSingleWriter)
        try await kubelet.publish()
        kubelet.node.state.attachments = [2: false]
        #expect(await status { try await kubelet.publish(at: "/next") } == .failedPrecondition)
        kubelet.attachment = 2
        try await kubelet.publish(at: "/next")
        #expect(try await kubelet.stats().condition?.message.contains("detached") == true)
        #expect(try await kubelet.stats(at: "/next").condition?.isAbnormal == false)
        try await kubelet.unpublish(at: "/next")
        try await kubelet.publish()
        #expect(Set(kubelet.node.state.mounts.map(\.device)) == [1])

        // A late call for the former attachment spares the new device.
        try await kubelet.unpublish()
        kubelet.attachment = 1
        #expect(await status { try await kubelet.stage() } == .failedPrecondition)
        #expect(kubelet.node.state.devices.map(\.number) == [1])
    }

    @Test(arguments: Kubelet.kinds) func refusedCallsChangeNothing(kind: String) async throws {
        var kubelet = Kubelet(kind: kind, mode: .singleNodeSingleWriter)
        try await kubelet.publish()
        let before = kubelet.node.state
        #expect(await status { try await kubelet.publish(isReadOnly: true) } == .alreadyExists)
        #expect(await status { try await kubelet.publish(at: "/second") } == .failedPrecondition)
        #expect(await status { try await kubelet.publish(at: "/stage") } == .invalidArgument)
        #expect(await status { try await kubelet.stage(at: "relative") } == .invalidArgument)
        #expect(await status { try await kubelet.unstage() } == .failedPrecondition)
        #expect(await status { try await kubelet.stats(at: "relative") } == .notFound)
        for other in Kubelet.kinds where (other == "block") != (kind == "block") {
            kubelet.kind = other
            #expect(await status { try await kubelet.stage() } == .alreadyExists)
        }
        kubelet.attachment = -1
        #expect(await status { try await kubelet.stage() } == .invalidArgument)
        #expect(kubelet.node.state == before)
    }

    @Test func otherDevicesAndMountsAreLeftAlone() async throws {
        let kubelet = Kubelet()
        kubelet.node.state.devices = [
            FakeNode.device(0, of: "other", attachment: 1), FakeNode.device(1, attachment: nil),
        ]
        kubelet.node.state.mounts = [
            NodeMount(path: "/stage", device: 0, fileSystem: .ext4, isReadOnly: false),
            NodeMount(path: "/pod", device: nil, fileSystem: .ext4, isReadOnly: false),
        ]
        let before = kubelet.node.state
        #expect(await status { try await kubelet.stage() } == .alreadyExists)
        #expect(await status { try await kubelet.publish() } == .alreadyExists)
        try await kubelet.unpublish()
        try await kubelet.unstage()
        #expect(kubelet.node.state == before)
    }

    @Test func waitingDeviceIsGivenUpOnlyWhenDetached() async throws {
        let kubelet = Kubelet()
        try await kubelet.stage()
        kubelet.node.state.hasGateway = false
        #expect(try await kubelet.stats(at: "/stage").condition?.message.contains("waits for its gateway") == true)
        #expect(await status { try await kubelet.unstage() } == .unavailable)
        kubelet.node.state.attachments = [:]
        try await kubelet.unstage()
        #expect(kubelet.isClean)
    }

    @Test func fileSystemWithErrorsStaysAvailable() async throws {
        let kubelet = Kubelet()
        try await kubelet.publish()
        #expect(try await kubelet.stats().usage.map(\.total) == [7])
        kubelet.node.state.hasErrors = true
        try await kubelet.stage()
        #expect(await status { try await kubelet.expand(to: 1) } == .internal)
        let stats = try await kubelet.stats()
        #expect(stats.usage.map(\.total) == [1 << 30] && stats.condition?.isAbnormal == true)
    }
}
