// BullMQ under a backlog. ../backlog.py says how this program is called.
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { Queue, Worker } = require("bullmq");
const { run, server: connection } = require("../programs/common");

const settings = JSON.parse(fs.readFileSync("settings.json"));
const padding = "x".repeat(settings.bytes);

const report = (error) => fs.appendFileSync("errors", `${error.message.split("\n")[0]}\n`);
const openQueue = () => new Queue("jobs", { connection }).on("error", report);

async function enqueue() {
  const [first, end] = process.argv.slice(3).map(Number);
  const queue = openQueue();
  const opts = { delay: settings.drain ? 0 : 1, removeOnComplete: true }; // drain() spares delayed jobs
  for (let next = first; next < end; next += settings.batch) {
    const numbers = Array.from({ length: Math.min(settings.batch, end - next) }, (_, i) => next + i);
    await queue.addBulk(numbers.map((number) => ({ name: "record", data: { number, padding }, opts })));
    fs.appendFileSync("enqueued", `${numbers.join("\n")}\n`);
  }
}

async function record(job) {
  assert(job.data.padding === padding, "the payload is damaged");
  fs.appendFileSync("done", `${job.data.number}\n`);
}

// Each Worker has its own connections, as if it were a process.
async function work() {
  // By default, a job whose reply was lost is delivered again only after a minute.
  const recovery = settings.kill ? { lockDuration: 15_000, stalledInterval: 3000 } : {};
  const start = () =>
    new Worker("jobs", record, { connection, autorun: false, ...recovery })
      .on("error", report)
      .on("failed", (_, error) => report(error))
      .run();
  await Promise.all(Array.from({ length: settings.workers }, start));
}

run({ enqueue, work, drain: () => openQueue().drain().catch(report) });
