// Former names, which programs may still use.

@available(*, deprecated, renamed: "PGCommand")
public typealias GroupCommand = PGCommand

extension DaemonOption {
    @available(*, deprecated, renamed: "recoveriesWithClients")
    public static var recoveriesBesideClients: DaemonOption { recoveriesWithClients }
}

@available(*, deprecated, renamed: "PushPermissions")
public typealias PushRights = PushPermissions
