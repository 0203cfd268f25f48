'use strict'
// The contender's side of ../take_turns.hpp, for the clients in JavaScript.
const readline = require('readline')

// Blocks, since setTimeout() is only exact to a millisecond.
const neverSet = new Int32Array(new SharedArrayBuffer(4))
const sleep = nanoseconds => Atomics.wait(neverSet, 0, 0, Number(nanoseconds) / 1e6)

/// `release` gets what `acquire` has returned.
module.exports = async function takeTurns(acquire, release) {
    let gave = 0n
    for await (const line of readline.createInterface({ input: process.stdin })) {
        const [hold, until] = line.split(' ').map(BigInt)
        let got
        do {
            const lock = await acquire()
            got = process.hrtime.bigint()
            console.log(`${got} ${gave}`)
            sleep(hold)
            gave = process.hrtime.bigint()
            await release(lock)
        } while (got < until)
    }
    process.exit()
}
