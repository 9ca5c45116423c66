import Testing

extension Trait where Self == ConditionTrait {
    /// For a test of optimised code, or one that takes minutes in a debug build. `tools/test --all` runs these tests,
    /// and no others, in the release build.
    public static var whenOptimised: Self {
        #if DEBUG
            .disabled("needs an optimised build: tools/test --all runs it")
        #else
            .enabled(if: true)
        #endif
    }
}
