import Testing
import Wire

@Suite struct ClusterFeatureTests {
    @Test(arguments: ClusterFeature.allCases) func featureIsRefusedOnlyBelowItsLevel(feature: ClusterFeature) {
        #expect(feature.level > .oldest && feature.level <= .newest)
        for level in (1...FormatLevel.newest.rawValue).map(FormatLevel.init) {
            #expect(level.supports(feature) == (level.rawValue >= feature.level.rawValue))
            #expect((level.refusal(of: feature) == nil) == level.supports(feature))
        }
    }

    /// A released level never changes.
    @Test func releasedLevelsKeepTheirNumberOfFeatures() {
        let counts = (2...10).map { level in ClusterFeature.allCases.count { $0.level.rawValue == level } }
        #expect(counts == [7, 10, 2, 2, 6, 1, 2, 4, 1])
    }

    @Test func refusalNamesBothLevelsAndWhatToDo() {
        #expect(
            FormatLevel.oldest.refusal(of: .separateJournals, subject: "--journal")
                == "--journal needs level 4, and the cluster has level 1: "
                + "upgrade all daemons and clients to nacre 0.4, and wait for mon_level_delay")
    }
}
