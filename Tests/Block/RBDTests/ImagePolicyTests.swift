import Protocol
import RBD
import Testing
import Wire

/// Compares `ImagePolicy` with the checks that each operation needs, which are written out here one by one.
@Suite struct ImagePolicyTests {
    private typealias State = ImagePolicy.State
    /// States that must be refused, with their errors, in the order in which they are reported.
    private typealias Checks = [(state: State, errno: Int32)]

    private static let actors: [ImageActor] = [
        .user, .creator(id: "1"), .migration, .mirror, .mirrorWorker(7), .cephClient,
    ]

    private func fail(_ errno: Int32, _ states: State...) -> Checks { states.map { ($0, errno) } }

    private func nativeChecks(_ operation: ImagePolicy.Operation, _ actor: ImageActor) -> Checks {
        let group = fail(Errno.tooManyLinks, .grouped)
        let readable = fail(Errno.busy, .importing, .rollingBack)
        let migration = actor == .migration ? [] : fail(Errno.busy, .migrationSource, .migrationReplica)
        let settled = fail(Errno.busy, .importing) + migration
        let mirrored = fail(Errno.busy, .primary, .ownCopy, .demoted, .secondary, .takingOver, .split)
        let role: Checks =
            switch actor {
            case .mirror: []
            case .mirrorWorker: fail(Errno.busy, .unmirrored, .primary, .demoted, .secondary, .takingOver, .split)
            default: fail(Errno.readOnly, .demoted, .secondary, .takingOver, .split)
            }
        switch operation {
        case .lookUp: return fail(Errno.noEntry, .incomplete, .removing)
        case .openSnapshot: return readable
        case .open: return readable + role.filter { $0.state == .secondary || $0.state == .takingOver }
        case .write: return role
        case .lock: return settled + role
        case .changeHeader: return role + migration.filter { $0.state != .migrationSource }
        case .clone, .protectSnapshot, .removeSnapshot, .addToGroup, .enableMirroring: return settled
        case .removeMirrorSnapshot: return actor == .mirror || actor == .mirrorWorker(7) ? [] : mirrored
        case .migrate: return group + fail(Errno.busy, .rollingBack) + mirrored
        case .moveToTrash, .resumeRemoval: return group + settled
        case .remove: return group + settled + role
        case .removeIncomplete: return group
        }
    }

    private func cephChecks(_ operation: ImagePolicy.Operation) -> Checks {
        switch operation {
        case .lookUp, .write: fail(Errno.readOnly, .demoted, .secondary, .takingOver, .split)
        case .open, .openSnapshot:
            cephChecks(.lookUp) + fail(Errno.notImplemented, .witnessed)
                + fail(Errno.busy, .removing, .rollingBack, .migrationSource, .migrationReplica, .trashing)
        case .lock: cephChecks(.open) + fail(Errno.busy, .leased)
        case .changeHeader: cephChecks(.lock) + fail(Errno.busy, .locked)
        case .clone: fail(Errno.busy, .importing, .migrationSource, .migrationReplica)
        // The OSD sees these commands of Ceph's clients only as sequences of the operations above.
        case .protectSnapshot, .removeSnapshot, .removeMirrorSnapshot, .addToGroup, .enableMirroring, .migrate,
            .moveToTrash, .remove, .resumeRemoval, .removeIncomplete:
            []
        }
    }

    /// Single states cover every cell of the table, and pairs cover the precedence between errors.
    @Test func everyOperationActorAndStateGivesExpectedError() {
        var combinations: Set<Set<State>> = [[], Set(State.allCases)]
        for one in State.allCases { combinations.formUnion(State.allCases.map { [one, $0] }) }
        for operation in ImagePolicy.Operation.allCases {
            for actor in Self.actors {
                let checks = actor == .cephClient ? cephChecks(operation) : nativeChecks(operation, actor)
                let wrong = combinations.filter { states in
                    let expected = checks.first { states.contains($0.state) }
                    let refusal = ImagePolicy.refusal(of: operation, by: actor, in: states)
                    return refusal?.state != expected?.state || refusal?.errno != expected?.errno
                }
                #expect(wrong.isEmpty, "\(operation) by \(actor)")
            }
        }
    }

    @Test func onlyWorkerNamedInHeaderMayWriteToCopy() async throws {
        let images = ImageBench().images
        var info = try await images.create("x", size: ByteCount(1))
        func message(_ role: ImageMirror.Role, _ actor: ImageActor) -> String {
            info.header.mirror = ImageMirror(globalID: UniqueID(high: 1, low: 2), role: role, term: 1)
            info.header.mirror?.worker = 7
            do { try images.store.acting(as: actor).require(.write, on: info) } catch { return error.description }
            return "allowed"
        }
        #expect(message(.secondary, .mirrorWorker(7)) == "allowed")
        #expect(message(.secondary, .mirrorWorker(8)).contains("is being changed by someone else"))
        #expect(message(.takingOver, .mirrorWorker(7)).contains("is being changed by someone else"))
        #expect(message(.secondary, .user).contains("is the copy of a mirror"))
        #expect(message(.takingOver, .user).contains("is being promoted"))
        #expect(message(.demoted, .user).contains("is demoted"))
        #expect(message(.split, .user).contains("was taken over"))
    }

    @Test func onlyCreatorSeesIncompleteImage() async throws {
        let images = ImageBench().images
        var isVisible: [Bool] = []
        try await ImageCreator(images.store).importImage("x", size: ByteCount(1), options: ImageOptions()) { creator in
            for viewer in [creator, images.store, images.store.acting(as: .creator(id: "other"))] {
                isVisible.append((try? await viewer.info("x")) != nil)
            }
        }
        #expect(isVisible == [true, false, false])
    }
}
