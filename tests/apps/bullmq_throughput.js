#!/usr/bin/env node
// Prints how many empty BullMQ jobs per second are added and completed, by 50 producers and a worker with 50 slots.
//
//   script/bootstrap apps
//   tests/apps/bullmq_throughput.js PORT [JOBS]
const { Queue, Worker } = require("../../build/apps/node_modules/bullmq");

const CONCURRENCY = 50;
const WARM_UP_JOBS = 1000; // until the scripts are loaded and Node.js has compiled its hot code

function fail(reason) {
  console.error(reason);
  process.exit(1);
}

async function pass(queue, worker, jobs) {
  let added = 0;
  let completed = 0;
  const allCompleted = new Promise((resolve) => worker.on("completed", () => ++completed === jobs && resolve()));
  const producers = Array.from({ length: CONCURRENCY }, async () => {
    while (added < jobs) await queue.add("empty", { number: added++ }, { removeOnComplete: true });
  });
  await Promise.all([...producers, allCompleted]);
}

async function main(port, jobs = 20_000) {
  if (![port, jobs].every((n) => Number.isInteger(n) && n > 0)) fail("usage: bullmq_throughput.js PORT [JOBS]");
  const connection = { host: "127.0.0.1", port };
  const name = `throughput-${process.pid}`;
  const queue = new Queue(name, { connection }).on("error", fail);
  const worker = new Worker(name, async () => {}, { connection, concurrency: CONCURRENCY }).on("error", fail);
  await pass(queue, worker, WARM_UP_JOBS);
  const begin = performance.now();
  await pass(queue, worker, jobs);
  console.log(Math.round((1000 * jobs) / (performance.now() - begin)));
  await queue.obliterate();
  process.exit(0);
}

main(...process.argv.slice(2).map(Number));
