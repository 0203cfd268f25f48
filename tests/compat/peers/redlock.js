'use strict'
// npm's redlock as a peer: see peers_test.cpp. Usage: redlock.js KEY URL...
const readline = require('readline')
const Redis = require('ioredis')
const Redlock = require('redlock')

const [key, ...urls] = process.argv.slice(2)
const servers = urls.map(url => new Redis(url))
const trying = new Redlock(servers, { retryCount: 0 })
const waiting = new Redlock(servers, { retryCount: -1, retryDelay: 40, retryJitter: 10 })

let lock
const verbs = {
    try: async ttl => (lock = await trying.lock(key, ttl)),
    wait: async ttl => (lock = await waiting.lock(key, ttl)),
    refresh: ttl => trying.extend(lock, ttl),
    release: () => trying.unlock(lock),
}

function refusal(error) {
    if (error instanceof Redlock.LockError) return 'no'
    throw error
}

readline.createInterface({ input: process.stdin }).on('line', async line => {
    const [verb, ttl] = line.split(' ')
    console.log(await verbs[verb](Number(ttl)).then(() => 'yes', refusal))
})
