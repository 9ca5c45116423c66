/// The cluster-wide client settings.
extension RADOSPool {
    /// The values by name, as far as they are known: empty before `followClientSettings`.
    public func clientSettings() async -> [String: String] {
        let state = state
        return (try? await loop.submit { state.value.settings.values }.get()) ?? [:]
    }

    /// Calls `changed` when the settings are first known and on every change, for as long as `owner` exists. Call this
    /// on the connection's event loop; `changed` is called there too.
    public func followClientSettings(for owner: AnyObject, _ changed: @escaping () -> Void) {
        state.value.subscribeToSettings(SettingsSubscriber(owner: owner, changed: changed))
    }
}

/// An object that uses the settings of clients.
struct SettingsSubscriber {
    weak var owner: AnyObject?
    let changed: () -> Void
}
