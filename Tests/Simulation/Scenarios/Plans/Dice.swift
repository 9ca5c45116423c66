import Simulation

/// Random choices that a seed decides.
package final class Dice {
    private var generator: SeededGenerator

    package init(seed: UInt64) { generator = SeededGenerator(seed: seed) }

    package func number(in range: ClosedRange<Int>) -> Int {
        range.lowerBound + Int(generator.next() % UInt64(range.upperBound - range.lowerBound + 1))
    }

    package func chance(percent: Int) -> Bool { number(in: 0...99) < percent }

    package func pick<Value>(from values: [Value]) -> Value { values[number(in: 0...values.count - 1)] }

    package func pick<Value>(_ values: Value...) -> Value { pick(from: values) }

    /// Keeps each value with this chance.
    func subset<Value>(of values: [Value], percent: Int) -> [Value] { values.filter { _ in chance(percent: percent) } }
}
