// Redis OM: objects as documents and as hashes are saved, searched by each type of field, sorted, changed and removed.
const assert = require("node:assert/strict");
const { EntityId, Repository, Schema } = require("redis-om");
const { clientFor, otherServer, run, saveInput, server } = require("./common");

const FIELDS = {
  artist: { type: "string" },
  title: { type: "text", sortable: true },
  year: { type: "number", sortable: true },
  genres: { type: "string[]" },
  inPrint: { type: "boolean" },
  added: { type: "date" },
};

async function albumsAt(address, dataStructure = "JSON") {
  const client = await clientFor("redis-om", address);
  return new Repository(new Schema(`album${dataStructure}`, FIELDS, { dataStructure }), client);
}

async function checkAlbums(dataStructure) {
  const albums = await albumsAt(server, dataStructure);
  const others = await albumsAt(otherServer, dataStructure);
  await albums.createIndex();
  await others.createIndex(); // finds the same one
  const save = (artist, title, year, genres) =>
    albums.save({ artist, title, year, genres, inPrint: year > 1990, added: new Date(Date.UTC(year, 0)) });
  const first = await save("Éva & the Co-op", "Running butterflies", 1984, ["rock", "new wave"]);
  await save("Éva & the Co-op", "A butterfly runs home", 1999, ["rock"]);
  await save("Solo", "Quiet water", 2012, ["jazz"]);

  const years = async (search) => (await search.sortBy("year").return.all()).map((album) => album.year);
  const where = (field) => others.search().where(field);
  assert.deepEqual(await years(where("artist").eq("Éva & the Co-op")), [1984, 1999]);
  assert.deepEqual(await years(where("title").matches("butterfly")), [1984, 1999]);
  assert.deepEqual(await years(where("title").matchesExactly("quiet water")), [2012]);
  assert.deepEqual(await years(where("title").matches("qui*")), [2012]);
  assert.deepEqual(await years(where("year").between(1990, 2020).and("genres").not.contain("jazz")), [1999]);
  assert.deepEqual(await years(where("genres").containOneOf("new wave", "jazz")), [1984, 2012]);
  assert.deepEqual(await years(where("inPrint").false().or("added").after(new Date("2005-01-01"))), [1984, 2012]);
  assert.equal((await others.search().return.max("year")).title, "Quiet water");
  assert.deepEqual((await others.fetch(first[EntityId])).genres, ["rock", "new wave"]);

  await albums.save({ ...first, year: 2020 });
  assert.deepEqual(await years(others.search()), [1999, 2012, 2020]);
  await albums.remove(first[EntityId]);
  assert.equal(await others.search().return.count(), 2);
  await albums.dropIndex();
  await assert.rejects(others.search().return.count());
}

run({
  async check() {
    await checkAlbums("JSON");
    await checkAlbums("HASH");
  },
  async write() {
    const albums = await albumsAt(server);
    await albums.createIndex();
    await saveInput((year) => albums.save(String(year), { artist: "Solo", year }));
  },
  async find() {
    const albums = await albumsAt(server);
    for (const album of await albums.search().where("artist").eq("Solo").return.all()) console.log(String(album.year));
  },
});
