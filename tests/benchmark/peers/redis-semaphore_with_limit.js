'use strict'
// The Semaphore of npm's redis-semaphore, for kunci_benchmark_kinds --beside. With a KEY it is a contender.
//
// usage: node redis-semaphore_with_limit.js LIMIT [KEY] URL
const Redis = require('ioredis')
const { Semaphore } = require('redis-semaphore')
const answer = require('./cycles')
const takeTurns = require('./take_turns')

const redis = new Redis(process.argv.pop())
const [limit, key] = process.argv.slice(2)
const semaphore = new Semaphore(redis, key ?? 'alone', Number(limit), { lockTimeout: 30000, acquireTimeout: Infinity })

if (key) {
    takeTurns(() => semaphore.acquire(), () => semaphore.release())
} else {
    answer(async () => {
        await semaphore.acquire()
        await semaphore.release()
    })
}
