// Shared by the programs in JavaScript. ../applications.py says how they are called.
exports.server = { host: "127.0.0.1", port: Number(process.env.PORT) };
exports.otherServer = { host: "127.0.0.1", port: Number(process.env.OTHER_PORT) };

// Runs the mode that the first argument names. Only a mode that returns exits with 0.
exports.run = async (modes) => {
  process.exitCode = 1;
  await modes[process.argv[2]]();
  process.exit(0);
};

// Connects with the release of node-redis that the library depends on.
exports.clientFor = (library, address) =>
  require("node:module").createRequire(require.resolve(library))("redis")
    .createClient({ url: exports.urlOf(address) }).connect();
exports.urlOf = ({ host, port }) => `redis://${host}:${port}`;

// The mode `write` of a store: saves each number of the input, and prints it when that is acknowledged.
exports.saveInput = async (save) => {
  for await (const line of require("node:readline").createInterface({ input: process.stdin })) {
    await save(Number(line));
    console.log(line);
  }
};

// Stands in for a language model: texts with the same letters are near each other.
const lettersOf = (text) => Array.from("abcdefghijklmnopqrstuvwxyz0123456789", (sign) => text.split(sign).length - 1);
exports.embeddings = {
  dimensions: lettersOf("").length,
  embedQuery: async (text) => lettersOf(text),
  embedDocuments: async (texts) => texts.map(lettersOf),
};
