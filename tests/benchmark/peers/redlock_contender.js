'use strict'
// npm's redlock as a contender of kunci_benchmark_handoff: see ../take_turns.hpp.
const Redis = require('ioredis')
const Redlock = require('redlock')
const takeTurns = require('./take_turns')

const [key, url] = process.argv.slice(2)
const locks = new Redlock([new Redis(url)], { retryCount: -1 })

takeTurns(() => locks.lock(key, 30000), lock => lock.unlock())
