// Shared by the programs in JavaScript. ../applications.py says how they are called.
exports.server = { host: "127.0.0.1", port: Number(process.env.PORT) };
exports.otherServer = { host: "127.0.0.1", port: Number(process.env.OTHER_PORT) };

// Runs the mode that the first argument names. Only a mode that returns exits with 0.
exports.run = async (modes) => {
  process.exitCode = 1;
  await modes[process.argv[2]]();
  process.exit(0);
};
