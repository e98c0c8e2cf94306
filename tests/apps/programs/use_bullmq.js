// BullMQ: events, delays, retries, flows, priorities and schedulers. The mode `work` is the worker.
const assert = require("node:assert/strict");
const fs = require("node:fs");
const readline = require("node:readline");
const { FlowProducer, Queue, QueueEvents, Worker } = require("bullmq");
const { run, server: connection } = require("./common");

const sum = (numbers) => numbers.reduce((a, b) => a + b);

const processors = {
  record: (job) => fs.appendFileSync("done", `${job.data}\n`),
  sum: (job) => sum(job.data),
  sumOfChildren: async (job) => sum(Object.values(await job.getChildrenValues())),
  succeedAtThirdAttempt: (job) => (job.attemptsMade < 2 ? Promise.reject(new Error("not yet")) : job.attemptsMade),
};

async function work() {
  await new Worker("jobs", async (job) => processors[job.name](job), { connection, autorun: false }).run();
}

async function enqueue() {
  const queue = new Queue("jobs", { connection });
  for await (const line of readline.createInterface({ input: process.stdin })) {
    await queue.add("record", line);
    console.log(line);
  }
}

async function check() {
  const queue = new Queue("jobs", { connection });
  const events = new QueueEvents("jobs", { connection, lastEventId: "0" });
  const resultOf = async (...job) => (await queue.add(...job)).waitUntilFinished(events);

  assert.equal(await resultOf("sum", [2, 3]), 5);
  assert.equal(await resultOf("sum", [0.5, 1], { delay: 100 }), 1.5);
  assert.equal(await resultOf("succeedAtThirdAttempt", {}, { attempts: 3, backoff: 10 }), 2);
  await assert.rejects(resultOf("succeedAtThirdAttempt", {}, { attempts: 2 }), /not yet/);

  const children = [[1, 2], [3, 4]].map((data) => ({ name: "sum", queueName: "jobs", data }));
  const flow = await new FlowProducer({ connection }).add({ name: "sumOfChildren", queueName: "jobs", children });
  assert.equal(await flow.job.waitUntilFinished(events), 10);

  await queue.pause();
  const jobs = await queue.addBulk([3, 1, 2].map((n) => ({ name: "record", data: n, opts: { priority: n } })));
  await queue.resume();
  await Promise.all(jobs.map((job) => job.waitUntilFinished(events)));
  assert.equal(fs.readFileSync("done", "utf8"), "1\n2\n3\n");
  assert.deepEqual(await queue.getJobCounts("completed", "failed", "active"), { completed: 9, failed: 1, active: 0 });

  const repeated = await queue.upsertJobScheduler("often", { every: 100, limit: 1 }, { name: "sum", data: [7] });
  assert.equal(await repeated.waitUntilFinished(events), 7);
  await queue.obliterate();
  assert.equal(await queue.getCompletedCount(), 0);
}

run({ check, enqueue, work });
