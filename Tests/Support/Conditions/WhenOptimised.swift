import Testing

extension Trait where Self == ConditionTrait {
    /// For a test of optimised code, or one that takes minutes in a debug build. `tools/test` runs these tests with
    /// `--all`, or for a few modules with `--soak`. `tools/check --sanitize` runs those with random input.
    public static var whenOptimised: Self {
        #if DEBUG && !SANITIZED
            .disabled("needs an optimised build: tools/test --all or --soak runs it")
        #else
            .enabled(if: true)
        #endif
    }
}
