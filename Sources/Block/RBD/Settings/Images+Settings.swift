import Protocol
import RADOS
import Storage
import Wire

/// Settings of images and pools. Clients that have an image open are notified of a change, and apply it.
extension Images {
    /// The settings of an image itself, by name.
    public func settings(of name: Name) async throws(RBDError) -> [String: String] {
        try await ImageMetadata(store).settings(of: name)
    }

    /// The settings of an image that was already looked up, and may have been renamed since.
    public func settings(of info: ImageInfo) async throws(RBDError) -> [String: String] {
        try await ImageMetadata(store).settings(of: info)
    }

    /// The settings for all images of the pool, which must be in its default namespace.
    public func poolSettings() async throws(RBDError) -> [String: String] {
        try await ImageMetadata(store).poolSettings()
    }

    /// The time until which a removed image stays in the trash; nil if removed images are deleted immediately. The
    /// pool's settings apply if the image has none of its own.
    public func trashTime(
        ofRemoved name: Name, poolSettings: [String: String]
    ) async throws(RBDError) -> Timestamp? {
        try await ImageMetadata(store).trashTime(ofRemoved: name, poolSettings: poolSettings)
    }

    /// Changes a setting of an image, or removes it if `value` is nil.
    public func set(_ setting: String, to value: String?, of name: Name) async throws(RBDError) {
        try ImageSetting.check(setting, value)
        let key = ImageSetting.prefix + setting
        if let value {
            try await setMetadata(key, to: value, of: name)
        } else {
            try await removeMetadata(key, of: name)
        }
        try await notifySettingsChanged(name)
    }

    /// Changes a setting for all images of the pool, or removes it if `value` is nil. After this, `notifySettingsChanged` must
    /// be called for each image.
    public func setForPool(_ setting: String, to value: String?) async throws(RBDError) {
        try ImageSetting.check(setting, value)
        let key = ImageSetting.prefix + setting
        if let value { try await setPoolMetadata(key, to: value) } else { try await removePoolMetadata(key) }
    }

    /// Notifies clients that have an image open that its settings may have changed. A client that misses the
    /// notification rereads them later.
    public func notifySettingsChanged(_ name: Name) async throws(RBDError) {
        _ = try? await ImageClients(store).notifyHeaderChanged(of: try await info(name))
    }

    /// Notifies the clients of all images that their settings may have changed.
    public func notifyAllSettingsChanged() async throws(RBDError) {
        _ = try await list().concurrentMap { name async throws(RBDError) in
            try await notifySettingsChanged(name)
        }
    }

    /// Enables or disables features. Features that are already in that state are skipped. Throws EINVAL or EOPNOTSUPP
    /// for one that cannot be changed, and EBUSY if the lock is disabled while a client writes.
    public func setFeatures(_ features: Set<ImageFeature>, _ isOn: Bool, of name: Name) async throws(RBDError) {
        try await FeatureEditor(store).setFeatures(features, isOn, of: name)
    }
}

// Former names, which programs may still use.
extension Images {
    @available(*, deprecated, renamed: "notifySettingsChanged(_:)")
    public func tellOfSettings(_ name: Name) async throws(RBDError) { try await notifySettingsChanged(name) }

    @available(*, deprecated, renamed: "notifyAllSettingsChanged()")
    public func tellAllOfSettings() async throws(RBDError) { try await notifyAllSettingsChanged() }
}
