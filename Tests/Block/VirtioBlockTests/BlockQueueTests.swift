import Conditions
import NBD
import Testing
import VirtioBlock

@Suite struct BlockQueueTests {
    private let driver = Driver()

    private func answer(_ disk: some Export, _ queue: BlockQueue) -> Driver.Answer? {
        queue.turn(for: disk)
        return driver.hear()?.answer
    }

    @Test func aDiskIsUsed() throws {
        // The last sector is there in part.
        let disk = try #require(MemoryDisk(size: 5000))
        let queue = driver.queue(for: disk.description)
        let (ones, good) = ([UInt8](repeating: 1, count: 1024), Driver.Answer(status: 0, data: []))
        driver.ask(0, 1, sector: 2, data: ones)
        #expect(answer(disk, queue) == good)
        driver.ask(1, 0, sector: 1, room: 2048)
        let read = [UInt8](repeating: 0, count: 512) + ones + [UInt8](repeating: 0, count: 512)
        #expect(answer(disk, queue) == Driver.Answer(status: 0, data: read))
        driver.ask(2, 1, sector: 9, data: [UInt8](repeating: 7, count: 392) + [UInt8](repeating: 0, count: 120))
        #expect(answer(disk, queue) == good)
        driver.ask(3, 0, sector: 9, room: 512)
        #expect(answer(disk, queue)?.data.filter { $0 == 7 }.count == 392)
        driver.ask(4, 4)
        #expect(answer(disk, queue) == good)
        // Sectors 2 and 3 become zeros.
        driver.ask(5, 13, data: [2, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 1, 0, 0, 0])
        #expect(answer(disk, queue) == good)
        driver.ask(6, 0, sector: 1, room: 2048)
        #expect(answer(disk, queue)?.data == [UInt8](repeating: 0, count: 2048))
        driver.ask(7, 8, room: 20)
        #expect(answer(disk, queue)?.data.prefix(7) == Array("memory\0".utf8)[...])
    }

    @Test func whatCannotBeIsRefused() throws {
        let disk = try #require(MemoryDisk(size: 5000))
        let queue = driver.queue(for: disk.description)
        driver.ask(0, 0, sector: 10, room: 512)
        #expect(answer(disk, queue)?.status == 1, "behind the end")
        driver.ask(1, 0, sector: .max, room: 512)
        #expect(answer(disk, queue)?.status == 1, "where offsets wrap")
        driver.ask(2, 0, room: 100)
        #expect(answer(disk, queue)?.status == 1, "less than a sector")
        driver.ask(3, 1, sector: 9, data: [UInt8](repeating: 1, count: 512))
        #expect(answer(disk, queue)?.status == 1, "data in the part of the last sector that is not there")
        driver.ask(4, 99)
        #expect(answer(disk, queue)?.status == 2, "an unknown request")
        #expect(!queue.isBroken)
    }

    @Test func theNextProgramDoesWhatWasNotAnswered() {
        let first = HeldDisk()
        let before = driver.queue(for: first.description)
        for slot in 0..<4 { driver.ask(slot, 1, sector: UInt64(10 - slot), data: [UInt8](repeating: 1, count: 512)) }
        before.turn(for: first)
        first.pending[1].complete()
        #expect(driver.hear()?.slot == 1)
        // The program ends here, and the guest goes on.
        before.abandon {}
        driver.ask(4, 4)
        let second = HeldDisk()
        let after = driver.queue(for: second.description)
        after.turn(for: second)
        #expect(second.calls == ["write 5120", "write 4096", "write 3584", "flush"])
        for reply in second.pending.reversed() { reply.complete() }
        #expect((0..<4).map { _ in driver.hear()?.slot } == [4, 3, 2, 0] && driver.hear() == nil)
        let third = HeldDisk()
        driver.queue(for: third.description).turn(for: third)
        #expect(third.calls == [], "all was answered")
    }

    @Test func aQueueStopsWhenAllIsAnswered() {
        let disk = HeldDisk()
        let queue = driver.queue(for: disk.description)
        driver.ask(0, 4)
        queue.turn(for: disk)
        var taken: UInt16?
        queue.stop { taken = $0 }
        driver.ask(1, 4)
        queue.turn(for: disk)
        #expect(taken == nil && disk.calls == ["flush"])
        disk.pending[0].complete()
        queue.turn(for: disk)
        #expect(taken == 1 && disk.calls == ["flush"])
    }
}

/// Whatever a guest puts into its memory, the program goes on.
@Suite struct QueueFuzzTests {
    @Test func nonsenseStopsTheQueueAlone() throws {
        var random = Seeded(#function)
        var state = random.next()
        func next(_ limit: UInt64) -> UInt64 {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return (state >> 33) % limit
        }
        let disk = try #require(MemoryDisk(size: 1 << 20))
        var (broken, answered) = (0, 0)
        for _ in 0..<300 {
            let driver = Driver()
            let queue = driver.queue(for: disk.description)
            for slot in 0..<8 {
                driver.ask(
                    slot, UInt32(next(14)), sector: next(2100), data: [UInt8](repeating: 1, count: Int(next(3)) * 512),
                    room: Int(next(3)) * 512)
            }
            for _ in 0..<next(6) {
                (driver.start + Int(next(3 * 8 * 16))).storeBytes(of: UInt8(next(256)), as: UInt8.self)
            }
            queue.turn(for: disk)
            if queue.isBroken { broken += 1 }
            answered += Int((driver.start + 8194).load(as: UInt16.self))
            queue.abandon {}
        }
        #expect(broken > 0 && answered > 300)
    }

    /// Without the bit for several queues Linux uses one, however many there are.
    @Test func aDiskHasManyQueues() {
        #expect(DiskProperties(HeldDisk().description).features & 1 << 12 != 0)
    }

    @Test func serialNumbersEndAsNamesDo() throws {
        #expect(DiskProperties.serial(of: "rbd/a").elementsEqual("rbd/a".utf8))
        #expect(DiskProperties.serial(of: "fast/customer-1234-database").elementsEqual("stomer-1234-database".utf8))
        let (driver, disk) = (Driver(), HeldDisk())
        let queue = driver.queue(for: disk.description, serial: "mine")
        driver.ask(0, 8, room: 20)
        queue.turn(for: disk)
        let answer = try #require(driver.hear()?.answer)
        #expect(answer.status == 0 && answer.data == Array("mine".utf8) + [UInt8](repeating: 0, count: 16))
    }
}
