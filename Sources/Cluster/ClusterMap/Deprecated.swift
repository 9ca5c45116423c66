// Former names, which programs may still use.

@available(*, deprecated, renamed: "PGExceptions")
public typealias GroupExceptions = PGExceptions
