import Authentication
import DashboardServer
import Testing
import Wire

@Suite struct LoginThrottleTests {
    private let start = ContinuousClock.now
    private let desk = LoginThrottle.Attempt(name: "anna", peer: "desk")

    @Test func waitDoublesUpToALimitAndIsForgotten() {
        var (throttle, now) = (LoginThrottle(), start)
        var waits: [Int64] = []
        for _ in 0..<12 {
            throttle.failed(desk, at: now)
            let wait = throttle.wait(for: desk, at: now) ?? .zero
            waits.append(wait.components.seconds)
            now += wait
            #expect(throttle.wait(for: desk, at: now) == nil)
        }
        #expect(waits == [0, 0, 0, 0, 15, 30, 60, 120, 240, 480, 900, 900])
        now += .seconds(3600)
        throttle.failed(desk, at: now)
        #expect(throttle.wait(for: desk, at: now) == nil)
    }

    @Test func failuresElsewhereDoNotLockOutAFamiliarAddress() {
        var throttle = LoginThrottle()
        throttle.succeeded(desk)
        for number in 0..<5 { throttle.failed(.init(name: "anna", peer: "\(number)"), at: start) }
        #expect(throttle.wait(for: .init(name: "anna", peer: "new"), at: start) != nil)
        #expect(throttle.wait(for: desk, at: start) == nil)
        for _ in 0..<5 { throttle.failed(desk, at: start) }
        #expect(throttle.wait(for: desk, at: start) != nil)
    }

    @Test func ownLoginDoesNotClearGuessesAtOtherNames() {
        var throttle = LoginThrottle()
        for number in 0..<20 {
            throttle.failed(.init(name: "\(number)", peer: "desk"), at: start)
            throttle.succeeded(desk)
        }
        #expect(throttle.wait(for: .init(name: "new", peer: "desk"), at: start) != nil)
    }

    @Test func fullTableKeepsItsWaits() {
        var throttle = LoginThrottle(capacity: 8)
        for _ in 0..<5 { throttle.failed(desk, at: start) }
        for number in 0..<50 { throttle.failed(.init(name: "\(number)", peer: "\(number)"), at: start + .seconds(1)) }
        #expect(throttle.wait(for: desk, at: start + .seconds(1)) == .seconds(14))
    }
}

@Suite struct LoginSessionsTests {
    private let start = ContinuousClock.now

    private func account(hash: String = "hash", entity: EntityName = .administrator, secret: UInt8 = 1) -> Account {
        let key = Keyring.Entry(name: entity, secret: Secret(Bytes(repeating: secret, count: 16)))
        return Account(passwordHash: hash, key: key)
    }

    @Test func useDoesNotExtendASession() {
        var sessions = LoginSessions()
        _ = sessions.open("token", user: "anna", account: account(), at: start)
        let end = start + .seconds(8 * 3600)
        let left = [end - .seconds(1), end].map { sessions.use("token", account: account(), at: $0)?.secondsLeft }
        #expect(left == [1, nil])
    }

    @Test func otherCredentialsEndASessionForGood() {
        for changed in [nil, account(hash: "other"), account(entity: .osd(0)), account(secret: 2)] {
            var sessions = LoginSessions()
            _ = sessions.open("token", user: "anna", account: account(), at: start)
            let users = [account(), changed, account()].map { sessions.use("token", account: $0, at: start)?.user }
            #expect(users == ["anna", nil, nil])
        }
    }

    @Test func manyLoginsEndOnlyIdleSessionsOfTheSameUser() {
        var sessions = LoginSessions()
        _ = sessions.open("other", user: "ben", account: account(), at: start)
        _ = sessions.open("browser", user: "anna", account: account(), at: start)
        for number in 1...LoginSessions.limitPerUser {
            _ = sessions.open("\(number)", user: "anna", account: account(), at: start + .seconds(number))
            _ = sessions.use("browser", account: account(), at: start + .seconds(number))
        }
        let users = ["other", "browser", "1", "2"].map(sessions.user)
        #expect(users == ["ben", "anna", nil, "anna"])
    }
}

@Suite struct PasswordHashTests {
    @Test func hashIsSaltedAndSlow() throws {
        let text = try #require(PasswordHash(of: "password")).text
        #expect(text.hasPrefix("scrypt:32768:3:") && text != PasswordHash(of: "password")?.text)
    }

    /// The second vector of RFC 7914.
    @Test func storedHashHasItsOwnCost() throws {
        let hash = try #require(
            PasswordHash(text: "scrypt:1024:16:TmFDbA==:/bq+HJ00cgB4VucZDQHp/nxq18vII3gw53N2Y0s3MWI="))
        #expect(hash.matches("password") && !hash.matches("Password") && !hash.matches(""))
    }

    @Test(arguments: ["", "scrypt:1024:1:TmFDbA==:", "scrypt:3:1:AA==:AA==", "scrypt:1073741824:1:AA==:AA=="])
    func damagedHashMatchesNothing(text: String) { #expect(PasswordHash(text: text)?.matches("") != true) }
}
