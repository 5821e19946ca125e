// Executes the commands of the shared cases. ../../README.md describes the protocol.

import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

import { Drossel, DrosselError } from "drossel";
import { limit } from "drossel/fetch";

const thrown = new Error("thrown by the block");
let drossel;
let errors = 0;

const ms = (seconds) => seconds && seconds * 1000;

function optionsOf({ check_only, request_id, max_wait, life, ago, parts, ...same } = {}) {
  const options = {
    key: parts, ...same,
    checkOnly: check_only, requestId: request_id, maxWaitMs: ms(max_wait), lifeMs: ms(life), agoMs: ms(ago),
  };
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined));
}

function limitOptionsOf({ key_header, attribute_headers, in_flight, count, ...same }, header) {
  return {
    ...same,
    key: key_header && ((request) => header(request, key_header)),
    attributes: attribute_headers && ((request) =>
      Object.fromEntries(Object.entries(attribute_headers).map(([name, from]) => [name, header(request, from) ?? ""]))),
    inFlight: in_flight,
    countIf: count && ((status) => count.includes(status)),
  };
}

function resultOf({ allowed, degraded, remaining, retryAfterMs, never, limitName, limits }) {
  return { allowed, degraded, remaining, retry_after: retryAfterMs / 1000, never, limit_name: limitName, limits };
}

async function decide({ op, policy, args, times = 1 }) {
  let decision;
  for (let i = 0; i < times; i++) {
    decision = await drossel[op](policy, optionsOf(args));
  }
  return resultOf(decision);
}

const commands = {
  new({ urls, token, timeout, fail_closed, tls }) {
    drossel = new Drossel({ urls, token, tls, timeoutMs: ms(timeout), failClosed: fail_closed, onError: () => errors++ });
  },
  check: decide,
  wait: decide,
  refund: ({ policy, args }) => drossel.refund(policy, optionsOf(args)),
  reset: ({ policy, args }) => drossel.reset(policy, optionsOf(args)),
  async reserve({ policy, args, block }) {
    const result = { block: [] };
    try {
      await drossel.reserve(policy, optionsOf(args), async (reservation) => {
        Object.assign(result, resultOf(reservation));
        for (const command of block) {
          result.block.push(await execute(command, reservation));
        }
      });
    } catch (error) {
      if (error !== thrown) {
        throw error;
      }
      result.thrown = true;
    }
    return result;
  },
  extend: ({ args }, reservation) => reservation.extend(args).then(resultOf),
  settle: ({ args }, reservation) => reservation.settle(args),
  cancel: (_, reservation) => reservation.cancel(),
  throw: () => Promise.reject(thrown),
  sleep: ({ seconds }) => sleep(ms(seconds)),
  /** Is not among the shared commands. It limits one request for each policy at once, and counts the statuses. */
  async burst({ policies, key }) {
    const statuses = {};
    await Promise.all(policies.map(async (policy) => {
      const limited = limit(drossel, { policy, key: () => key });
      const { status } = await limited(new Request("http://app.invalid"), () => new Response());
      statuses[status] = (statuses[status] ?? 0) + 1;
    }));
    return statuses;
  },
  /** Is not among the shared commands either. */
  async parallel({ policy, key, times }) {
    const decisions = await Promise.all(Array.from({ length: times }, () => drossel.check(policy, { key })));
    return { admitted: decisions.filter(({ allowed }) => allowed).length };
  },
  async serve({ framework, layers }) {
    const start = framework === "nestjs" ? (await import("./nest-app.js")).nestApp : (await import("./apps.js")).apps[framework];
    const server = await start(drossel, (header) => layers.map((layer) => limitOptionsOf(layer, header)));
    return { url: `http://127.0.0.1:${server.address().port}` };
  },
};

async function execute(command, reservation) {
  try {
    return (await commands[command.op](command, reservation)) ?? {};
  } catch (error) {
    if (error instanceof DrosselError) {
      return { error: error.code };
    }
    throw error;
  }
}

for await (const line of createInterface({ input: process.stdin })) {
  const result = await execute(JSON.parse(line));
  console.log(JSON.stringify({ ...result, errors }));
  errors = 0;
}
process.exit();
