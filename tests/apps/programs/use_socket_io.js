// socket.io's Redis adapters, plain and sharded: what one server emits reaches the clients of another server.
const assert = require("node:assert/strict");
const { once } = require("node:events");
const http = require("node:http");
const { createAdapter, createShardedAdapter } = require("@socket.io/redis-adapter");
const Redis = require("ioredis");
const { Server } = require("socket.io");
const { io: connect } = require("socket.io-client");
const { otherServer, run, server } = require("./common");

// Starts a server with one client, which is in `room`.
async function start(makeAdapter, address, room) {
  const web = http.createServer().listen(0, "127.0.0.1");
  await once(web, "listening");
  const subscriber = new Redis(address);
  await once(subscriber, "ready");
  const io = new Server(web, { adapter: makeAdapter(new Redis(address), subscriber) });
  io.on("connection", (socket) => socket.join(room));
  const client = connect(`http://127.0.0.1:${web.address().port}`, { transports: ["websocket"] });
  await once(client, "connect");
  await subscriber.ping(); // returns after the adapter's subscriptions
  return { io, client };
}

async function checkAdapter(makeAdapter) {
  const red = await start(makeAdapter, server, "red");
  const blue = await start(makeAdapter, otherServer, "blue");
  const received = [];
  blue.client.on("news", (item) => received.push(item));

  const items = [...Array(100).keys(), Buffer.from([0, 255, 13, 10])];
  red.io.to("red").emit("news", "not for blue");
  for (const item of items) red.io.to("blue").emit("news", item);
  red.io.to("blue").emit("end");
  await once(blue.client, "end");
  assert.deepEqual(received, items);

  blue.io.serverSideEmit("greeting", "hello");
  assert.deepEqual(await once(red.io, "greeting"), ["hello"]);
  const sockets = await red.io.fetchSockets();
  assert.deepEqual(sockets.map(({ id }) => id).sort(), [red.client.id, blue.client.id].sort());
}

async function check() {
  await checkAdapter(createAdapter);
  await checkAdapter(createShardedAdapter);
}

run({ check });
