/// One write of a machine, with the outcome that a written plan requires. The plan continues when it has ended.
package struct CheckedWrite: TextRecord {
    package var machine = "m0"
    package var block = 0
    /// It must fail. Otherwise it must succeed.
    package var isRefused = false
    package var withinMilliseconds = 120_000

    package init() {}

    package static var fields: [TextField<CheckedWrite>] {
        [
            .init("machine", \.machine), .init("block", \.block), .init("refused", \.isRefused),
            .init("within", \.withinMilliseconds),
        ]
    }
}
