import CommandSupport
import RADOS
import Reports
import S3
import S3Format
import Wire

/// The plans of commands that remove users and keys. None shows a secret.
extension S3Administration {
    func plan(removingUser name: Name) async throws(CommandError) -> Plan {
        let keys = try await user(name).keys.map { item(key: $0.access) }
        try await run { users throws(RADOSError) in try await users.requireNoBuckets(of: name) }
        return Plan(
            "s3 user rm", targets: [item(user: name)], losses: [item(user: name)] + keys,
            stops: keys.isEmpty ? [] : ["Clients that use these keys lose their access."])
    }

    func plan(removingKey access: String, of name: Name) async throws(CommandError) -> Plan {
        try await run { users throws(RADOSError) in try await users.requireKey(access, of: name) }
        return Plan(
            "s3 key rm", targets: [item(user: name)], losses: [item(key: access)],
            stops: ["Clients that use this key lose their access within ten seconds."])
    }

    func plan(removingURLKeysOf name: Name) async throws(CommandError) -> Plan {
        _ = try await user(name)
        let keys = try await withStore { store throws(S3Error) in try await store.sharing(of: name) }.urlKeys
        let owners = Set(keys.map { $0.bucket.map { "\(name)/\($0)" } ?? name.text }).sorted()
        return Plan(
            "s3 key rm-temp-url", targets: [item(user: name)],
            losses: owners.map { Plan.Item("url-keys", id: $0, name: Name($0)) },
            stops: keys.isEmpty ? [] : ["The temporary URLs that they have signed stop working."])
    }

    private func item(user: Name) -> Plan.Item { Plan.Item("s3-user", id: user.text, name: user) }
    private func item(key: String) -> Plan.Item { Plan.Item("s3-key", id: key, name: Name(key)) }
}
