import CSINode
import GRPC
import Testing

/// Each call is interrupted before and after each of its steps.
@Suite struct InterruptionTests {
    /// Runs `check` after each interruption, with the call's status and the result of an undisturbed call.
    private func interrupt(
        _ node: FakeNode, isFatal: Bool, _ call: () async throws -> Void,
        check: (RPCError.Code, FakeNode.State) async throws -> Void
    ) async throws {
        let before = node.state
        node.fault.withLock { $0 = .init(steps: .max, isFatal: isFatal) }
        try await call()
        let (after, count) = (node.state, Int.max - node.fault.withLock { $0?.steps ?? 0 })
        #expect(count > 0 && after != before)
        for steps in 0..<count {
            node.state = before
            node.fault.withLock { $0 = .init(steps: steps, isFatal: isFatal) }
            let code = await status(call)
            node.fault.withLock { $0 = nil }
            if let code { try await check(code, after) }
        }
        node.state = after
    }

    @Test(arguments: Kubelet.kinds, [false, true])
    func callsCanBeRepeatedOrUndone(kind: String, isFatal: Bool) async throws {
        var kubelet = Kubelet(kind: kind)
        let node = kubelet.node
        func run(_ call: () async throws -> Void) async throws {
            try await interrupt(node, isFatal: isFatal, call) { _, expected in
                let interrupted = node.state
                for _ in 0..<2 {
                    try await call()
                    #expect(node.state == expected)
                }
                node.state = interrupted
                for path in ["/pod", "/reader"] { try await kubelet.unpublish(at: path) }
                try await kubelet.unstage()
                #expect(kubelet.isClean)
            }
        }
        try await run { try await kubelet.stage() }
        try await run { try await kubelet.publish() }
        try await run { try await kubelet.publish(at: "/reader", isReadOnly: true) }
        node.state.size = 2 << 30
        try await run { _ = try await kubelet.expand(to: 2 << 30, at: "/reader") }
        try await run { try await kubelet.unpublish(at: "/reader") }
        try await run { try await kubelet.unpublish() }
        (node.state.attachments, node.state.size, kubelet.attachment) = ([2: false], 3 << 30, 2)
        try await run { try await kubelet.stage() }
        try await run { try await kubelet.unstage() }
        try await kubelet.stage()
        (node.state.attachments, node.state.exists) = ([:], false)
        try await run { try await kubelet.unstage() }
        #expect(kubelet.isClean)
    }

    /// The kubelet unstages a volume after UNAVAILABLE, but not after a final error.
    @Test(arguments: Kubelet.kinds, [false, true])
    func finalErrorLeavesNothing(kind: String, isFatal: Bool) async throws {
        let kubelet = Kubelet(kind: kind)
        try await interrupt(
            kubelet.node, isFatal: isFatal, { try await kubelet.stage() },
            check: { code, _ in
                #expect(kubelet.isClean || isFatal && code == .unavailable)
            })
    }

    @Test(arguments: [false, true]) func readerMountsOnlyAfterTheReplay(isFatal: Bool) async throws {
        let kubelet = Kubelet(mode: .multiNodeReaderOnly), node = kubelet.node
        (node.state.isMarked, node.state.content) = (false, .fileSystem(.ext4, size: 1))
        (node.state.needsReplay, node.state.replayer) = (true, 1)
        func stage() async throws { try await kubelet.stage() }
        try await interrupt(node, isFatal: isFatal, stage) { _, expected in
            try await kubelet.stage()
            #expect(node.state == expected)
        }
        #expect(node.state.attachments == [1: true] && node.state.devices.map(\.isReadOnly) == [true])
        #expect(!node.state.needsReplay && node.state.content == .fileSystem(.ext4, size: 1))
    }

    @Test func rawUseWaitsForAnInterruptedFormat() async throws {
        let kubelet = Kubelet(kind: "block")
        kubelet.node.state.isToolRunning = true
        try await kubelet.stage()
        #expect(!kubelet.node.state.isToolRunning && !kubelet.node.state.isMarked)
    }
}
