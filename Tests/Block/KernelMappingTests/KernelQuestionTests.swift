import CSupport
import Foundation
import Glibc
import KernelMapping
import Testing
import Wire

/// Asks the part of the kernel that knows all families, which every kernel has and answers to everybody.
@Suite struct KernelQuestionTests {
    @Test func anAnswerComesFromAnotherProcess() throws {
        let socket = nacre_netlink_open(1000)
        try #require(socket >= 0)
        defer { close(socket) }
        let question = NetlinkFamily.question("nlctrl").request(number: 1)
        let answer = try NetlinkHelper(socket, question).run(room: 4096, milliseconds: 10_000)
        guard case .message(let message) = try NetlinkMessage.answers(in: answer).first else {
            Issue.record("no message")
            return
        }
        #expect(try NetlinkFamily(message).id == 16)
    }

    /// The message goes to the family that the kernel names, whatever it was written for; and nowhere when there is none.
    @Test func theFamilyIsAskedForFirst() throws {
        let socket = nacre_netlink_open(1000)
        try #require(socket >= 0)
        defer { close(socket) }
        var words = NetlinkFamily.question("nlctrl")
        words.family = 999
        let message = words.request(number: 2, isAcknowledged: false)
        let known = NetlinkFamily.question("nlctrl").request(number: 1, isAcknowledged: false)
        let answer = try NetlinkHelper(socket, message, question: known).run(room: 4096, milliseconds: 10_000)
        guard case .message(let found) = try NetlinkMessage.answers(in: answer).first else {
            Issue.record("no message")
            return
        }
        #expect(try NetlinkFamily(found).id == 16)
        let unknown = NetlinkFamily.question("nacre-none").request(number: 1, isAcknowledged: false)
        let error = #expect(throws: MappingError.self) {
            _ = try NetlinkHelper(socket, message, question: unknown).run(room: 4096, milliseconds: 10_000)
        }
        #expect(error?.errno == ENOENT)
    }

    /// A file of `/sys` gets the text that it has, and then the message is written.
    @Test func aFileIsWrittenToFirst() throws {
        func file(_ text: String) throws -> Int32 {
            let stream = try #require(tmpfile())
            defer { fclose(stream) }
            let descriptor = dup(fileno(stream))
            try #require(descriptor >= 0 && write(descriptor, text, text.utf8.count) == text.utf8.count)
            return descriptor
        }
        let (limit, device) = (try file("1280\n"), try file(""))
        defer { for descriptor in [limit, device] { close(descriptor) } }
        var errand = NetlinkHelper(device, Bytes("size"))
        errand.before = limit
        #expect(try errand.run(milliseconds: 10_000).count == 0)
        for (descriptor, text) in [(limit, "1280\n"), (device, "size")] {
            var buffer = [UInt8](repeating: 0, count: 64)
            let count = pread(descriptor, &buffer, buffer.count, 0)
            #expect(String(decoding: buffer[..<max(count, 0)], as: UTF8.self) == text)
        }
    }

    /// Nothing has been asked, so there is no answer: whoever waits for it is left behind.
    @Test func nobodyWaitsForEver() throws {
        let socket = nacre_netlink_open(2000)
        try #require(socket >= 0)
        defer { close(socket) }
        // A message of no type and without a wish for an answer.
        let nothing = Bytes([16, 0, 0, 0] + [UInt8](repeating: 0, count: 12))
        let error = #expect(throws: MappingError.self) {
            try NetlinkHelper(socket, nothing).run(room: 4096, milliseconds: 50)
        }
        #expect(error?.errno == ETIMEDOUT)
        #expect(try childrenWithSessions().isEmpty, "nobody waits for the end of who is left behind")
    }

    /// Of the children that tests have, only one that asks begins a session.
    private func childrenWithSessions() throws -> [Substring] {
        try FileManager.default.contentsOfDirectory(atPath: "/proc").filter { Int($0) != nil }.compactMap { name in
            guard let line = try? String(contentsOfFile: "/proc/\(name)/stat", encoding: .utf8),
                let end = line.lastIndex(of: ")")
            else { return nil }
            // After the name: the state, the parent, the group, the session.
            let fields = line[end...].split(separator: " ")
            return fields[2] == "\(getpid())" && fields[4] == name ? fields[4] : nil
        }
    }
}
