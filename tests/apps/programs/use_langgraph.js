// LangGraph: a graph goes on from its checkpoint at another node, lists its history, and searches its long-term memory.
const assert = require("node:assert/strict");
const { Annotation, Command, START, StateGraph, interrupt } = require("@langchain/langgraph");
const { RedisSaver } = require("@langchain/langgraph-checkpoint-redis");
const { ShallowRedisSaver } = require("@langchain/langgraph-checkpoint-redis/shallow");
const { RedisStore } = require("@langchain/langgraph-checkpoint-redis/store");
const { embeddings, otherServer, run, saveInput, server, urlOf } = require("./common");

const State = Annotation.Root({ said: Annotation({ reducer: (all, more) => all.concat(more), default: () => [] }) });
const thread = (id) => ({ configurable: { thread_id: id } });

// Greets, and then waits for an answer.
async function graphAt(address, Saver = RedisSaver) {
  return new StateGraph(State)
    .addNode("greet", () => ({ said: ["hello"] }))
    .addNode("ask", () => ({ said: [interrupt("who?")] }))
    .addEdge(START, "greet")
    .addEdge("greet", "ask")
    .compile({ checkpointer: await Saver.fromUrl(urlOf(address)) });
}

async function checkCheckpoints(Saver, kept) {
  const graph = await graphAt(server, Saver);
  const other = await graphAt(otherServer, Saver);
  const config = thread(`user-1@${Saver.name}`);
  await graph.invoke({ said: ["hi"] }, config);
  assert.deepEqual((await other.getState(config)).next, ["ask"]);
  assert.deepEqual((await other.invoke(new Command({ resume: "Zoë" }), config)).said, ["hi", "hello", "Zoë"]);
  assert.equal((await Array.fromAsync(graph.getStateHistory(config))).length, kept);
  await graph.checkpointer.deleteThread(config.configurable.thread_id);
  assert.deepEqual(await Array.fromAsync(other.getStateHistory(config)), []);
}

async function checkMemory() {
  const options = { index: { dims: embeddings.dimensions, embed: embeddings, fields: ["text"] } };
  const store = await RedisStore.fromConnString(urlOf(server), options);
  const other = await RedisStore.fromConnString(urlOf(otherServer), options);
  await store.put(["users", "ann"], "food", { text: "likes pizza" });
  await store.put(["users", "ann"], "sport", { text: "swims on mondays" });
  await store.put(["teams", "red"], "food", { text: "orders soup" });
  assert.equal((await other.get(["users", "ann"], "food")).value.text, "likes pizza");
  assert.equal((await other.search(["users"])).length, 2);
  assert.equal((await other.search(["users"], { query: "pizza", limit: 1 }))[0].key, "food");
  assert.deepEqual(await other.listNamespaces(), [["teams", "red"], ["users", "ann"]]);
  await store.delete(["users", "ann"], "food");
  assert.equal(await other.get(["users", "ann"], "food"), null);
}

run({
  async check() {
    await checkCheckpoints(RedisSaver, 4);
    await checkCheckpoints(ShallowRedisSaver, 1);
    await checkMemory();
  },
  async write() {
    const graph = await graphAt(server);
    await saveInput((number) => graph.invoke({ said: [number] }, thread(`thread${number}`)));
  },
  async find() {
    const saver = await RedisSaver.fromUrl(urlOf(server));
    for await (const { checkpoint } of saver.list({}, { filter: { step: 1 }, limit: 1000 }))
      console.log(String(checkpoint.channel_values.said[0]));
  },
});
