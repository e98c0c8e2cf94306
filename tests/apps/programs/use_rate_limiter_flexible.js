// rate-limiter-flexible: two limiters share their points, also under concurrent requests.
const assert = require("node:assert/strict");
const Redis = require("ioredis");
const { RateLimiterRedis, RateLimiterRes } = require("rate-limiter-flexible");
const { otherServer, run, server } = require("./common");

async function check() {
  const [one, other] = [server, otherServer].map(
    (address) => new RateLimiterRedis({ storeClient: new Redis(address), points: 30, duration: 3600 }));

  const results = await Promise.allSettled(Array.from({ length: 100 }, (_, n) => (n % 2 ? one : other).consume("ann")));
  assert.equal(results.filter(({ status }) => status === "fulfilled").length, 30);
  assert.equal(results.filter(({ reason }) => reason instanceof RateLimiterRes).length, 70);
  const { consumedPoints, msBeforeNext } = await other.get("ann");
  assert.equal(consumedPoints, 100);
  assert.ok(msBeforeNext > 0 && msBeforeNext <= 3600_000);
  assert.equal((await one.reward("ann", 80)).remainingPoints, 10);

  await one.block("bob", 3600);
  await assert.rejects(other.consume("bob"), RateLimiterRes);
  await one.delete("bob");
  assert.equal((await other.consume("bob")).remainingPoints, 29);
}

run({ check });
