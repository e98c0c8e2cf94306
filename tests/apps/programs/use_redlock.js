// redlock: locks exclude each other, cover several resources, are extended and expire.
const assert = require("node:assert/strict");
const { setTimeout: sleep } = require("node:timers/promises");
const Redis = require("ioredis");
const Redlock = require("redlock");
const { otherServer, run, server } = require("./common");

const HOUR = 3600_000;

async function check() {
  const [one, other] = [server, otherServer].map(
    (address) => new Redlock([new Redis(address)], { retryCount: -1, retryDelay: 10, retryJitter: 5 }));
  const withoutRetries = new Redlock([new Redis(otherServer)], { retryCount: 0 });

  let counter = 0;
  await Promise.all(Array.from({ length: 20 }, async (_, n) => {
    const lock = await (n % 2 ? one : other).lock("counter", HOUR);
    counter = await sleep(2, counter + 1);
    await lock.unlock();
  }));
  assert.equal(counter, 20);

  const both = await one.lock(["from", "to"], HOUR);
  await both.extend(2 * HOUR);
  await assert.rejects(withoutRetries.lock("to", HOUR), Redlock.LockError);
  await both.unlock();
  await withoutRetries.lock("to", HOUR);

  const expired = await one.lock("brief", 200);
  await other.lock("brief", HOUR);
  await assert.rejects(expired.unlock(), Redlock.LockError);
}

run({ check });
