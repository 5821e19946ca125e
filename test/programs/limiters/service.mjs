// A service that limits requests with npm's libraries for Redis. main.go describes its API.
import fastifyRateLimit from '@fastify/rate-limit'
import { ThrottlerStorageRedisService } from '@nest-lab/throttler-storage-redis'
import express from 'express'
import { rateLimit } from 'express-rate-limit'
import fastify from 'fastify'
import Redis from 'ioredis'
import Redis5 from 'ioredis5'
import { RedisStore } from 'rate-limit-redis'
import { RateLimiterRedis, RateLimiterRes } from 'rate-limiter-flexible'
import { createClient, createCluster } from 'redis'

const url = `redis://${process.argv[2]}`
const remaining = 'X-RateLimit-Remaining'
const patient = { socket: { connectTimeout: 60_000 }, commandOptions: { timeout: 60_000 } }
// A command that a cluster client of node-redis has queued for a dead node stays there until its timeout.
const defaults = { ...patient, disableOfflineQueue: true }

const clients = {
  'ioredis-resp2': () => new Redis5(url),
  'ioredis-resp3': () => new Redis(url, { protocol: 3 }),
  'ioredis-cluster-resp2': () => new Redis5.Cluster([url]),
  'ioredis-cluster-resp3': () => new Redis.Cluster([url], { redisOptions: { protocol: 3 } }),
  'node-redis-resp2': () => createClient({ url, RESP: 2, ...patient }),
  'node-redis-resp3': () => createClient({ url, RESP: 3, ...patient }),
  'node-redis-cluster-resp2': () => createCluster({ rootNodes: [{ url }], RESP: 2, defaults }),
  'node-redis-cluster-resp3': () => createCluster({ rootNodes: [{ url }], RESP: 3, defaults }),
}

const isNodeRedis = (name) => name.startsWith('node-redis')

async function connect(name) {
  const redis = clients[name]().on('error', (error) => console.error(`${name}: ${error}`))
  if (isNodeRedis(name)) await redis.connect()
  return redis
}

// Each library returns its verbs. A verb gets the key and the response.
const libraries = {
  'express-rate-limit'(redis, client, limit, seconds) {
    let options = { sendCommand: (...words) => (isNodeRedis(client) ? redis.sendCommand(words) : redis.call(...words)) }
    if (client.startsWith('node-redis-cluster')) {
      options = { sendCommandCluster: (c) => redis.sendCommand(c.key, c.isReadOnly, c.command) }
    }
    const store = new RedisStore(options)
    const middleware = rateLimit({
      store,
      limit,
      windowMs: seconds * 1000,
      keyGenerator: (req) => req.params.key,
      validate: { creationStack: false },
    })
    return {
      hit: (_, res) =>
        new Promise((resolve, reject) => {
          res.on('close', resolve)
          middleware(res.req, res, (error) => (error ? reject(error) : resolve()))
        }),
      peek: async (key, res) => res.set(remaining, limit - (await middleware.getKey(key)).totalHits),
      refund: (key) => store.decrement(key),
      reset: (key) => middleware.resetKey(key),
    }
  },

  'rate-limiter-flexible'(storeClient, client, points, duration) {
    const limiter = new RateLimiterRedis({ storeClient, points, duration, useRedisPackage: isNodeRedis(client) })
    return {
      async hit(key, res) {
        try {
          res.set(remaining, (await limiter.consume(key)).remainingPoints)
        } catch (refusal) {
          if (!(refusal instanceof RateLimiterRes)) throw refusal
          res.status(429).set(remaining, refusal.remainingPoints)
        }
      },
      peek: async (key, res) => res.set(remaining, (await limiter.get(key)).remainingPoints),
      refund: (key) => limiter.reward(key),
      block: (key) => limiter.block(key, duration),
      reset: (key) => limiter.delete(key),
    }
  },

  async fastify(redis, _, max, seconds) {
    const app = fastify({ pluginTimeout: 0 })
    await app.register(fastifyRateLimit, { redis, max, timeWindow: seconds * 1000, keyGenerator: (req) => req.params.key })
    app.get('/:key', () => '')
    const check = app.createRateLimit()
    const request = (key) => ({ params: { key }, routeOptions: { config: {} } })
    const origin = await app.listen({ host: '127.0.0.1', port: 0 })
    return {
      async hit(key, res) {
        const answer = await fetch(`${origin}/${key}`)
        res.status(answer.status).set(remaining, answer.headers.get(remaining)).send(await answer.text())
      },
      peek: async (key, res) => res.set(remaining, (await check(request(key), { increment: false })).remaining),
      refund: (key) => check(request(key), { refund: true }),
      reset: (key) => redis.del(`fastify-rate-limit-${key}`), // the library has no reset
    }
  },

  nest(redis, _, limit, seconds) {
    // The library would mistake a client of another ioredis version for options, and connect to the default address.
    if (!(redis instanceof Redis || redis instanceof Redis.Cluster)) throw new Error('nest needs the ioredis that it imports')
    const storage = new ThrottlerStorageRedisService(redis)
    return {
      async hit(key, res) {
        const record = await storage.increment(key, seconds * 1000, limit, seconds * 1000, 'default')
        res.status(record.isBlocked ? 429 : 200).set(remaining, Math.max(limit - record.totalHits, 0))
      },
      reset: (key) => redis.del(`{${key}:default}:hits`, `{${key}:default}:blocked`), // the library has no reset
    }
  },
}

const connected = {}
const limiters = {}

const server = express()
  .get('/:library/:client/:limit/:seconds/:key/:verb', async (req, res) => {
    const { library, client, limit, seconds, key, verb } = req.params
    try {
      const redis = await (connected[client] ??= connect(client))
      const verbs = await (limiters[[library, client, limit, seconds]] ??= libraries[library](redis, client, +limit, +seconds))
      await verbs[verb](key, res)
      res.end()
    } catch (error) {
      res.status(500).send(`${error.constructor.name}: ${error.message}`)
    }
  })
  .listen(0, '127.0.0.1', () => console.log(`127.0.0.1:${server.address().port}`))
