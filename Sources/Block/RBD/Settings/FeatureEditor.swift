import Protocol
import RADOS
import Storage
import Wire

/// Chooses and changes the optional features of images: `exclusive-lock` and `deep-flatten`. A change returns only
/// after all live clients have applied it.
package struct FeatureEditor: Sendable {
    private let store: ImageStore
    private var clients: ImageClients { ImageClients(store) }

    package init(_ store: ImageStore) { self.store = store }

    /// The bits in the header of a new image, apart from those of its layout and its data pool.
    func initialFeatureBits(_ options: ImageOptions, isClone: Bool) async throws(RBDError) -> UInt64 {
        var wanted = ImageFeature.bits(of: options.features ?? [.exclusiveLock, .deepFlatten])
        if options.isShared { wanted &= ~ImageFeature.exclusiveLock.rawValue }
        let stored = ImageFeature.stored(for: wanted, at: await store.pool.level)
        guard isClone else { return stored }
        // Only a whole-object clone supports the requested features.
        let needsWhole = options.features == nil ? stored & ImageFeature.withoutLock != 0 : stored != 0
        if options.clonesWholeObjects == false, needsWhole {
            throw .invalid(
                "a clone by blocks has 'exclusive-lock' and lacks 'deep-flatten': leave out --image-feature and "
                    + "--image-shared, or --by-blocks")
        }
        var isWhole = options.clonesWholeObjects ?? (needsWhole ? true : nil)
        if isWhole == nil { isWhole = try await ImageMetadata(store).clonesWholeObjects() }
        return isWhole ?? options.prefersWholeObjects
            ? stored | ImageFeature.wholeObjectCloneBits : ImageFeature.cloneBits
    }

    /// Enables or disables features.
    package func setFeatures(_ features: Set<ImageFeature>, _ isOn: Bool, of name: Name) async throws(RBDError) {
        let seen = try await store.info(name)
        guard try await !featuresToChange(features, isOn, of: seen).isEmpty else { return }
        try await store.withLease(on: seen) { lease throws(RBDError) in
            let info = try await store.reload(seen)
            let changed = try await featuresToChange(features, isOn, of: info)
            var bits = info.header.features
            var steps: [ObjectOperation] = [
                lease.guardStep, .compareOmap(key: ImageNaming.features, expected: ImageNaming.number(bits)),
            ]
            if changed.contains(.deepFlatten) { bits &= ~ImageFeature.deepFlatten.rawValue }
            if changed.contains(.exclusiveLock) {
                if isOn {
                    try AttachmentRegistry(store).requireSingleWriter(among: info.header.attachments.all, of: name)
                }
                steps.append(.compareOmap(key: ImageNaming.attachments, expected: info.header.attachments.stored))
                bits ^= ImageFeature.withoutLock
                if isOn {
                    try await blocklistUnresponsiveClients(of: info, lease)
                    // The host's path then takes the image over again, as the exclusive owner.
                    if Self.hasNVMeWriter(info) { steps.append(.removeOmap(keys: [ImageNaming.owner])) }
                } else {
                    steps += try await stepsWithoutLock(of: info)
                }
            }
            steps.append(.setOmap(entries: [KeyValue(ImageNaming.features, ImageNaming.number(bits))]))
            try await store.performUncontended(steps, on: info.headerObject, name)
            _ = try await clients.notifyWriters(
                of: info, for: lease, nil,
                undone:
                    "the features of image '\(store.displayName(name))' were changed, but not all of its clients have seen that"
            )
        }
    }

    /// The features whose state differs from the requested one.
    private func featuresToChange(
        _ features: Set<ImageFeature>, _ isOn: Bool, of info: ImageInfo
    ) async throws(RBDError) -> [ImageFeature] {
        let bits = ImageFeature.reported(for: info.header.features)
        let changed = ImageFeature.allCases.filter { features.contains($0) && (bits & $0.rawValue != 0) != isOn }
        let level = await store.pool.level
        for feature in changed {
            let refusal =
                "feature '\(feature.name)' of image '\(store.displayName(info.name))' cannot be \(isOn ? "en" : "dis")abled"
            switch feature {
            case .deepFlatten where !isOn: break
            case .exclusiveLock where !info.header.hasWholeObjects:
                throw RBDError(
                    errno: Errno.notSupported,
                    "\(refusal): it is a clone by blocks: flatten it while it is closed and has no snapshots, or migrate it first"
                )
            case .exclusiveLock:
                guard let reason = level.refusal(of: .optionalImageFeatures, subject: "that") else { break }
                throw RBDError(errno: Errno.notSupported, "\(refusal): \(reason)")
            case .objectMap, .fastDiff, .journaling:
                throw RBDError(errno: Errno.notSupported, "\(refusal): Nacre does not need it, leave it out")
            default: throw .invalid("\(refusal): choose it when you create an image")
            }
        }
        return changed
    }

    /// Unresponsive Ceph clients may have writes in transit, and no later owner would wait for them.
    private func blocklistUnresponsiveClients(of info: ImageInfo, _ lease: ChangeLease) async throws(RBDError) {
        let silent = try await clients.openHandles(of: info).filter { $0.watcher == nil && $0.mayHaveWritten }
        try await clients.blocklist(silent, of: info, for: lease)
    }

    private static func hasNVMeWriter(_ info: ImageInfo) -> Bool {
        info.header.attachments.all.contains { $0.isNVMe && !$0.isReadOnly }
    }

    /// An owner would keep acting as the exclusive writer, so no owner may still have the image open. A path of an NVMe
    /// host may: it takes the image over again after any loss, and then shares it.
    private func stepsWithoutLock(of info: ImageInfo) async throws(RBDError) -> [ObjectOperation] {
        let isSame = ObjectOperation.compareOmap(key: ImageNaming.owner, expected: info.header.owner?.encoded)
        guard let owner = info.header.owner, !owner.isShared else {
            return [isSame, .removeOmap(keys: [ImageNaming.pausedOwner])]
        }
        if !Self.hasNVMeWriter(info),
            try await clients.openHandles(of: info).contains(where: { $0.client == owner.client })
        {
            throw RBDError(
                errno: Errno.busy,
                "image '\(store.displayName(info.name))' is written to by \(ImageSpec.displayName(owner.name)): close it there first"
            )
        }
        return [
            isSame, .removeOmap(keys: [ImageNaming.owner, ImageNaming.pausedOwner, ImageNaming.devices]),
            .removeOmapRange(from: ImageNaming.displacedPrefix, to: ImageNaming.displacedEnd),
        ]
    }
}
