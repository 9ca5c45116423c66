import Protocol
import RADOS
import Storage
import Wire

/// Settings of images and pools. Clients that have an image open are notified of a change, and apply it.
extension Images {
    /// The settings of an image itself, by name.
    public func settings(of name: Name) async throws(RBDError) -> [String: String] {
        Self.settings(try await metadata(of: name, beginningWith: ImageSetting.prefix))
    }

    /// The settings of an image that was already looked up, and may have been renamed since.
    public func settings(of info: ImageInfo) async throws(RBDError) -> [String: String] {
        Self.settings(try await metadata(of: info, beginningWith: ImageSetting.prefix))
    }

    /// The settings for all images of the pool, which must be in its default namespace.
    public func poolSettings() async throws(RBDError) -> [String: String] {
        Self.settings(try await poolMetadata(beginningWith: ImageSetting.prefix))
    }

    /// The time until which a removed image stays in the trash; nil if removed images are deleted immediately. The
    /// pool's settings apply if the image has none of its own.
    public func trashTime(
        ofRemoved name: Name, poolSettings: [String: String]
    ) async throws(RBDError) -> Timestamp? {
        var settings = poolSettings
        do { settings.merge(try await self.settings(of: name)) { $1 } } catch {
            // An image that was never complete, or has lost data already, is useless in the trash.
            guard error.errno == Errno.noEntry else { throw error }
            return nil
        }
        guard settings[ImageSetting.moveToTrashOnRemove.name].flatMap(ImageSetting.isOn) == true else { return nil }
        let seconds = settings[ImageSetting.trashSeconds.name].flatMap(ImageSetting.number) ?? 0
        var time = now()
        time.seconds = UInt32(clamping: UInt64(time.seconds) + min(seconds, UInt64(UInt32.max)))
        return time
    }

    /// Whether the pool's clones copy whole objects; nil if this is not set.
    func clonesWholeObjects() async throws(RBDError) -> Bool? {
        try await poolSettings()[ImageSetting.clonesWholeObjects.name].flatMap(ImageSetting.isOn)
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
        _ = try? await notifyHeaderChanged(of: try await info(name))
    }

    /// Notifies the clients of all images that their settings may have changed.
    public func notifyAllSettingsChanged() async throws(RBDError) {
        _ = try await list().concurrentMap { name async throws(RBDError) in
            try await notifySettingsChanged(name)
        }
    }

    private static func settings(_ metadata: [Metadata]) -> [String: String] {
        let pairs = metadata.map { (String($0.key.dropFirst(ImageSetting.prefix.count)), $0.value) }
        return Dictionary(pairs) { $1 }
    }
}

// Former names, which programs may still use.
extension Images {
    @available(*, deprecated, renamed: "notifySettingsChanged(_:)")
    public func tellOfSettings(_ name: Name) async throws(RBDError) { try await notifySettingsChanged(name) }

    @available(*, deprecated, renamed: "notifyAllSettingsChanged()")
    public func tellAllOfSettings() async throws(RBDError) { try await notifyAllSettingsChanged() }
}
