import Authentication
import NVMe
import Testing
import Wire

@Suite struct KeyIdentityTests {
    private let names =
        "nqn.2014-08.org.nvmexpress:uuid:00000000-0000-4000-8000-000000000001 nqn.2020-01.org.example:control"

    private func keys(_ identity: String) -> [String]? {
        let configured = Base64.decode("PnTJxSIK6pnvq5FGI4dvvTFKrEpE92l8O5bZCoca2pk=") ?? .empty
        return KeyIdentity(Bytes(identity))?.sessionKeys(from: configured).map(Base64.encode)
    }

    /// The first identity is from nvme-cli 2.13. The keys were computed with Python's `hmac`.
    @Test func bothDerivationsAreOffered() {
        expect(
            keys("NVMe1R01 \(names) n44sADYKr39pjHT0hdxQsGfJsTMAviXDC0I4FOmg2CA="),
            ["FLke3nsIuzw63O+a0HDvAou0b474Bimh//DilazKVE8=", "zsfitiFt9kW7NlR9CmNyXtl7e0f7xc2m2SmXGcUaKT8="])
        expect(
            keys("NVMe0R01 \(names)"),
            ["vSTOQ4rSQSpY8qPySsqyksgBh3U7kUlKNhzf1EA/Jk0=", "NDtt/sWLqipyhLck89dK/n44h4N/vA6Iq7f8HfgFIaY="])
    }

    @Test func otherIdentitiesAreRefused() {
        let long = String(repeating: "x", count: 253)
        for identity in ["", "NVMe1R01 h s", "NVMe1R02 h s d", "NVMe1G01 h s d", "NVMe1R01 h s \(long)"] {
            expect(keys(identity), nil)
        }
    }
}
