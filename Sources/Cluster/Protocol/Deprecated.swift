// Former names, which programs may still use.

@available(*, deprecated, renamed: "PGCommand")
public typealias GroupCommand = PGCommand
