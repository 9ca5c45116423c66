// Former names, which programs may still use.

@available(*, deprecated, renamed: "PGTarget")
public typealias GroupTarget = PGTarget

@available(*, deprecated, renamed: "WatchUpdate")
public typealias WatchNews = WatchUpdate
