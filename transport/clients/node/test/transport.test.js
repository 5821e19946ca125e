// The transport for Node.js: its parser of responses, and its connections.

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { once } from "node:events";
import http from "node:http";
import { createServer } from "node:net";
import { Duplex } from "node:stream";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import { createServer as createTlsServer } from "node:tls";

import { ReplyReader } from "../dist/reply-reader.js";
import { connector } from "../dist/transport-node.js";

const SEED = Number(process.env.FUZZ_SEED ?? 1);
const ROUNDS = Number(process.env.FUZZ_ROUNDS ?? 2000);

const OK = "HTTP/1.1 200 OK\r\n";
const CHUNKED = `${OK}Transfer-Encoding: chunked\r\n\r\n`;
const EMPTY = `${OK}Content-Length: 2\r\n\r\n{}`;
const CHECK = { method: "POST", path: "/v1/check", body: '{"key":"é"}', decides: true };

/** Returns a function that picks an integer below its argument. */
function seeded(state) {
  return (below) => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return Math.floor((state / 2 ** 32) * below);
  };
}

function split(random, text) {
  const most = [1, 7, text.length][random(3)];
  const pieces = [];
  for (let at = 0; at < text.length; at += pieces.at(-1).length) {
    pieces.push(text.slice(at, at + 1 + random(most)));
  }
  return pieces;
}

/** Returns a valid response, with one character for each byte, and what it means. */
function generate(random) {
  const pick = (...choices) => choices[random(choices.length)];
  const status = pick(200, 200, 204, 304, 429, 503);
  const hasBody = status !== 204 && status !== 304;
  const text = Array.from({ length: hasBody ? random(12) : 0 }, () => pick("{", "é", "😀", "\r\n", "\n", "0", OK)).join("");
  let body = Buffer.from(text).toString("latin1");
  const fields = [pick("Date: x", "X-Content-Length: 7", "Via:", "A: content-length: 1"), pick("Connection: close", "B: \xe9")];
  const framing = hasBody ? pick("length", "chunks", "close") : "none";
  if (framing === "length") {
    fields.splice(random(3), 0, `${pick("Content-Length: ", "content-length:", "CONTENT-LENGTH:  0")}${body.length}`);
  } else if (framing === "chunks") {
    fields.splice(random(3), 0, pick("Transfer-Encoding: chunked", "transfer-encoding:Chunked"));
    const chunks = split(random, body).map((data) => `${data.length.toString(16)}${pick("", ";a=b")}\r\n${data}\r\n`);
    body = `${chunks.join("")}0\r\n${pick("", "Trailer: a\r\n")}\r\n`;
  }
  const interim = pick("", "", "HTTP/1.1 100 Continue\r\n\r\n", "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n");
  const bytes = `${interim}HTTP/1.1 ${status}${pick("", " ", " Some Words")}\r\n${fields.join("\r\n")}\r\n\r\n${body}`;
  return { bytes, reply: { status, text }, persists: framing !== "close" && !fields.includes("Connection: close") };
}

function mutate(random, bytes) {
  const at = random(bytes.length);
  const insertions = ["", "\r", "\n", "\r\n", " ", ":", ";", "0", "f", "-", "\0", "\xff", "\r\nContent-Length: 1"];
  return bytes.slice(0, at) + insertions[random(insertions.length)] + bytes.slice(at + random(3));
}

/** Returns the reply in the pieces of a connection that then ends, or undefined if there is none. */
function read(pieces, reader = new ReplyReader()) {
  try {
    for (const piece of pieces) {
      const reply = reader.feed(piece);
      if (reply) {
        return reply;
      }
    }
    return reader.end();
  } catch (error) {
    assert.match(error.message, /^Parse Error: /);
    return undefined;
  }
}

/** Is `read` with the parser of node:http. */
async function readWithNode(bytes) {
  const socket = new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() });
  const request = http.request({ createConnection: () => socket }).on("error", () => {}).end();
  request.once("socket", () => {
    socket.push(bytes, "latin1");
    socket.push(null);
  });
  try {
    const [response] = await once(request, "response");
    return { status: response.statusCode, text: (await buffer(response)).toString() };
  } catch {
    return undefined;
  }
}

test("fuzz: reads a valid response however it is split", () => {
  const random = seeded(SEED);
  for (let round = 0; round < ROUNDS; round++) {
    const { bytes, reply, persists } = generate(random);
    const reader = new ReplyReader();
    assert.deepEqual([read(split(random, bytes), reader), reader.keepAliveMs > 0], [reply, persists], JSON.stringify(bytes));
    if (persists) {
      assert.equal(read([bytes.slice(0, random(bytes.length))]), undefined, `a part of ${JSON.stringify(bytes)}`);
    }
  }
});

test("fuzz: never reads a damaged response differently from node:http", async () => {
  const random = seeded(SEED);
  let compared = 0;
  for (let round = 0; round < ROUNDS; round++) {
    const bytes = mutate(random, generate(random).bytes);
    const reply = read([bytes]);
    assert.deepEqual(read(split(random, bytes)), reply, JSON.stringify(bytes));
    const want = reply && (await readWithNode(bytes));
    if (want) {
      assert.deepEqual(reply, want, JSON.stringify(bytes));
      compared++;
    }
  }
  assert.ok(compared > ROUNDS / 10, `only ${compared} replies were compared`);
});

test("rejects ambiguous and oversized responses at once", () => {
  for (const bytes of [
    "-ERR unknown command\r\n",
    "\0\0\x06\x04",
    "HTTP/1.1 200 OK\nContent-Length: 2\n\n{}",
    "HTTP/1.1 101 Switching Protocols\r\n\r\n",
    `${OK}Content-Length: 1\r\nContent-Length: 2\r\n\r\n`,
    `${OK}Content-Length: -1\r\n\r\n`,
    `${OK}Content-Length : 1\r\n\r\n`,
    `${OK}Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n`,
    `${OK}Transfer-Encoding: gzip, chunked\r\n\r\n`,
    `${OK}Content-Length: ${2 ** 28 + 1}\r\n\r\n`,
    `${OK}Content-Length: ${"9".repeat(400)}\r\n\r\n`,
    `${OK}A: ${"a".repeat(64 << 10)}`,
    `${CHUNKED}1\r\nab\r\n`,
    `${CHUNKED}1\r\na\r\n10000000\r\n`,
    `${CHUNKED}0x1\r\n`,
    `${CHUNKED}${"0".repeat(64 << 10)}`,
  ]) {
    assert.throws(() => new ReplyReader().feed(bytes), /^Error: Parse Error: /, JSON.stringify(bytes.slice(0, 80)));
  }
});

/** Starts a server that calls `answer` with the socket of each request. */
async function serve(t, answer, { server = createServer(), host = "127.0.0.1", tls } = {}) {
  const sockets = [];
  const requests = [];
  server.on(tls ? "secureConnection" : "connection", (socket) => {
    sockets.push(socket.on("error", () => {}).on("data", (bytes) => {
      requests.push(String(bytes));
      answer(socket);
    }));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const authority = `${host}:${server.address().port}`;
  const connect = (options) => connector(`${tls ? "https" : "http"}://${authority}/a`, { A: "b" }, options)("127.0.0.1");
  const transport = connect(tls);
  t.after(() => {
    transport.close();
    server.close();
  });
  return { transport, connect, sockets, requests, authority };
}

test("writes requests", async (t) => {
  const { transport, requests, authority } = await serve(t, (socket) => socket.write(EMPTY));
  await transport.send({ ...CHECK, prefer: "independent" }).reply;
  await transport.send({ method: "GET", path: "/livez" }).reply;
  const common = `HTTP/1.1\r\nHost: ${authority}\r\nA: b\r\n`;
  assert.deepEqual(requests, [
    `POST /a/v1/check ${common}Prefer: independent\r\nContent-Length: 12\r\n\r\n${CHECK.body}`,
    `GET /a/livez ${common}\r\n`,
  ]);
});

for (const [name, response, connections] of [
  ["a chunked body", `${CHUNKED}2\r\n{}\r\n0\r\n\r\n`, 1],
  ["HTTP/1.0", "HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\n{}", 2],
  ["HTTP/1.0 with keep-alive", "HTTP/1.0 200 OK\r\nConnection: Keep-Alive\r\nContent-Length: 2\r\n\r\n{}", 1],
  ["Connection: close", `${OK}Connection: a, close\r\nContent-Length: 2\r\n\r\n{}`, 2],
  ["a short Keep-Alive", `${OK}Keep-Alive: timeout=1\r\nContent-Length: 2\r\n\r\n{}`, 2],
  ["a second response", EMPTY + EMPTY, 2],
]) {
  test(`two calls need ${connections} connections after ${name}`, async (t) => {
    const { transport, sockets } = await serve(t, (socket) => socket.write(response));
    for (let i = 0; i < 2; i++) {
      assert.deepEqual(await transport.send(CHECK).reply, { status: 200, text: "{}" });
    }
    assert.equal(sockets.length, connections);
  });
}

test("closes an idle connection before a proxy does, or when it speaks", async (t) => {
  const responses = [`${OK}Keep-Alive: timeout=2\r\nContent-Length: 0\r\n\r\n`, EMPTY];
  const { transport, sockets } = await serve(t, (socket) => socket.write(responses.shift()));
  await transport.send(CHECK).reply;
  await once(sockets[0], "close");
  await transport.send(CHECK).reply;
  sockets[1].write("HTTP/1.1 408 Request Timeout\r\n\r\n");
  await once(sockets[1], "close");
});

test("a call that breaks off may have been applied", async (t) => {
  for (const [response, message] of [["", "socket hang up"], [EMPTY.slice(0, -1), "aborted"]]) {
    const exchange = (await serve(t, (socket) => socket.end(response))).transport.send(CHECK);
    await assert.rejects(exchange.reply, { message, code: "ECONNRESET" });
    assert.deepEqual([exchange.maybeSent(), exchange.isTransient()], [true, false]);
  }
});

test("a check may be repeated if its idle connection was dropped", async (t) => {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  const { transport } = await serve(t, (socket) => (now ? socket.end() : socket.write(EMPTY)));
  await transport.send(CHECK).reply;
  now = 400;
  const exchange = transport.send(CHECK);
  await assert.rejects(exchange.reply);
  assert.deepEqual([exchange.maybeSent(), exchange.isTransient()], [false, true]);
});

test("a late abort spares the next call on the connection", async (t) => {
  const { transport } = await serve(t, (socket) => socket.write(EMPTY));
  const first = transport.send(CHECK);
  await first.reply;
  const second = transport.send(CHECK);
  first.abort(new Error("too late"));
  assert.equal((await second.reply).status, 200);
});

const needsOpenssl = { skip: spawnSync("openssl", ["version"]).status !== 0 && "needs openssl" };

test("TLS verifies the name, resumes sessions, and carries a body that ends with the connection", needsOpenssl, async (t) => {
  const args = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=drossel.test -keyout - -out -";
  const pem = execFileSync("openssl", args.split(" "), { encoding: "utf8", stdio: "pipe" });
  const text = "é".repeat(200_000);
  const server = createTlsServer({ key: pem, cert: pem });
  const seen = [];
  const { transport, connect, authority } = await serve(t, (socket) => {
    seen.push([socket.servername, socket.isSessionReused()]);
    socket.end(`${OK}\r\n${text}`);
  }, { server, host: "drossel.test", tls: { ca: pem } });
  for (let i = 0; i < 2; i++) {
    assert.ok((await transport.send(CHECK).reply).text === text);
  }
  for (const [other, code] of [
    [connect({}), "DEPTH_ZERO_SELF_SIGNED_CERT"],
    [connector(`https://other.${authority}`, {}, { ca: pem })("127.0.0.1"), "ERR_TLS_CERT_ALTNAME_INVALID"],
  ]) {
    const exchange = other.send(CHECK);
    await assert.rejects(exchange.reply, { code });
    assert.equal(exchange.maybeSent(), false);
  }
  assert.deepEqual(seen, [["drossel.test", false], ["drossel.test", true]]);
});
