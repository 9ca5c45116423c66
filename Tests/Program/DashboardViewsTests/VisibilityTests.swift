import Authentication
import DashboardViews
import Testing
import Wire

@Suite struct VisibilityTests {
    private static let images = ["vms/a", "vms/red/a", "vms/redder/a@s", "vms2/a", "caf\u{e9}/a"]

    private func visibility(mon: String = "allow r", osd: String) -> Visibility {
        Visibility(Capabilities(words: ["mon": mon, "osd": osd]), applications: ["vms": "rbd", "vms2": "rbd"])
    }

    @Test(arguments: [
        ("allow r", images), ("profile rbd", images), ("", []), ("allow w", []),
        ("profile rbd pool=vms", ["vms/a", "vms/red/a", "vms/redder/a@s"]),
        ("profile rbd pool=vms namespace=red", ["vms/red/a"]), ("allow r namespace=red", ["vms/red/a"]),
        ("allow r pool=vms2, allow r object_prefix other", ["vms2/a"]), ("allow r pool=\"cafe\u{301}\"", []),
    ])
    func keySeesTheImagesThatItMayList(osd: String, expected: [String]) {
        #expect(Self.images.filter { visibility(osd: osd).includes(image: Name($0)) } == expected)
    }

    @Test func namespaceMakesOnlyItsPoolVisible() {
        let visibility = visibility(osd: "profile rbd pool=vms namespace=red")
        #expect(visibility.isRestricted && visibility.includes(pool: "vms") && !visibility.includes(pool: "vms2"))
    }

    @Test func keyThatReadsAllKeysIsNotRestricted() {
        #expect(!visibility(mon: "allow *", osd: "").isRestricted && visibility(mon: "allow rw", osd: "").isRestricted)
    }
}
