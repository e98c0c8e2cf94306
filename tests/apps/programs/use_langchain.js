// LangChain's vector store: the nearest texts are found, also with filters on their metadata, until they are deleted.
const assert = require("node:assert/strict");
const { FluentRedisVectorStore, Num, RedisVectorStore, Tag } = require("@langchain/redis");
const { clientFor, embeddings, otherServer, run, saveInput, server } = require("./common");

const TEXTS = [
  { pageContent: "pizza and pasta", metadata: { topic: "food", year: 2020 } },
  { pageContent: "pizza ovens", metadata: { topic: "tools", year: 2024 } },
  { pageContent: "mountain bikes", metadata: { topic: "tools", year: 2010 } },
];

async function storeAt(address, Store = RedisVectorStore, options = {}) {
  const redisClient = await clientFor("@langchain/redis", address);
  return new Store(embeddings, { redisClient, indexName: Store.name, ...options });
}

const contents = (found) => found.map((text) => text.pageContent);

async function check() {
  const store = await storeAt(server);
  const other = await storeAt(otherServer);
  await store.addDocuments(TEXTS);
  const [[nearest, distance]] = await other.similaritySearchWithScore("pizza ovens", 2);
  assert.deepEqual([nearest.pageContent, nearest.metadata], [TEXTS[1].pageContent, TEXTS[1].metadata]);
  assert.ok(Math.abs(distance) < 1e-6);
  assert.deepEqual(contents(await other.similaritySearch("pizza ovens", 3, ['"topic":"food"'])),
    ["pizza and pasta"]);
  await store.delete({ deleteAll: true });
  assert.equal(await other.checkIndexExists(), false);
  assert.deepEqual(await other.redisClient.keys(`${other.keyPrefix}*`), []);

  const customSchema = [{ name: "topic", type: "tag" }, { name: "year", type: "numeric" }];
  await (await storeAt(server, FluentRedisVectorStore, { customSchema })).addDocuments(TEXTS);
  const fluent = await storeAt(otherServer, FluentRedisVectorStore, { customSchema });
  const filter = Tag("topic").eq("tools").and(Num("year").lt(2020));
  assert.deepEqual(contents(await fluent.similaritySearch("pizza", 3, filter)), ["mountain bikes"]);
}

run({
  check,
  async write() {
    const store = await storeAt(server);
    await saveInput((number) =>
      store.addDocuments([{ pageContent: `text ${number}`, metadata: { number } }], { keys: [store.keyPrefix + number] }));
  },
  async find() {
    const store = await storeAt(server);
    for (const text of await store.similaritySearch("text", 1000)) console.log(String(text.metadata.number));
  },
});
