'use strict'
// npm's redlock as a contender of kunci_benchmark_handoff: see ../take_turns.hpp.
const readline = require('readline')
const Redis = require('ioredis')
const Redlock = require('redlock')

const [key, url] = process.argv.slice(2)
const locks = new Redlock([new Redis(url)], { retryCount: -1 })

// Blocks, since setTimeout() is only exact to a millisecond.
const neverSet = new Int32Array(new SharedArrayBuffer(4))
const sleep = nanoseconds => Atomics.wait(neverSet, 0, 0, Number(nanoseconds) / 1e6)

async function takeTurns() {
    let gave = 0n
    for await (const line of readline.createInterface({ input: process.stdin })) {
        const [hold, until] = line.split(' ').map(BigInt)
        let got
        do {
            const lock = await locks.lock(key, 30000)
            got = process.hrtime.bigint()
            console.log(`${got} ${gave}`)
            sleep(hold)
            gave = process.hrtime.bigint()
            await lock.unlock()
        } while (got < until)
    }
    process.exit()
}

takeTurns()
