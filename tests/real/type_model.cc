// Sends generated commands to a server, and judges the replies with the simulator's model. See type_model.py.
//
//   type_model GENERATORS [without-streams | current]     standard input is a socket that is connected to the server
#include <fmt/format.h>
#include <unistd.h>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/protocol/request.h"
#include "sim/store/model/model.h"

using namespace mneme;
using namespace mneme::sim::types;

namespace {

std::set<std::string> compared_names;
size_t compared_commands = 0;

void send_commands(const Commands& commands) {
  std::string bytes;
  for (const Words& words : commands)
    protocol::put_command(bytes, std::vector<std::string_view>(words.begin(), words.end()));
  CHECK(write(STDIN_FILENO, bytes.data(), bytes.size()) == std::ssize(bytes));
}

Result<protocol::Reply> receive_reply() {
  static std::string received;
  for (protocol::ReplyParser parser;;) {
    const auto step = parser.next(received);
    if (step.progress == protocol::Progress::kError) return std::unexpected(step.error);
    if (step.progress == protocol::Progress::kDone)
      return protocol::parse_reply(std::exchange(received, received.substr(step.length)).substr(0, step.length));
    char buffer[4096];
    const ssize_t got = read(STDIN_FILENO, buffer, sizeof buffer);
    if (got <= 0) return fail(ErrorCode::kClosed, "the server has closed the connection");
    received.append(buffer, got);
  }
}

Result<protocol::Reply> ask(const Words& words) {
  send_commands({words});
  return receive_reply();
}

// In a transaction, so that no command blocks.
Result<void> compare(Model& model, const Commands& commands) {
  Commands transaction = commands;
  transaction.insert(transaction.begin(), Words{"MULTI"});
  transaction.push_back({"EXEC"});
  send_commands(transaction);
  protocol::Reply reply;
  for (size_t i = 0; i < transaction.size(); ++i) reply = TRY(receive_reply());
  CHECK(reply.elements.size() == commands.size());
  for (size_t i = 0; i < commands.size(); ++i) {
    TRY(model.check(commands[i], reply.elements[i]));
    compared_names.insert(commands[i][0]);
    ++compared_commands;
  }
  return {};
}

// Changes a key behind the model's back.
Result<void> check_that_model_objects(Model& model, Generator& generator) {
  TRY(ask({"SET", generator.words_of("<key>")[0], "unexpected"}));
  if (compare(model, model.reads_of_all(generator)))
    return fail(ErrorCode::kCorrupt, "the model accepts a wrong value");
  return {};
}

Result<void> compare_generator(uint64_t seed, bool with_streams, Release release) {
  constexpr uint64_t kTurns = 40;
  Generator generator(fmt::format("{{{}}}", seed), mix(seed),
                      {.is_private = seed % 2 == 0, .is_redis = true, .release = release});
  if (!with_streams && generator.main_keys().contains(generator.tag() + "stream1")) return {};
  Model model;
  model.set_release(release);
  TRY(compare(model, {Words{"SELECT", "0"}, {"FLUSHALL"}, Words{"SCRIPT", "FLUSH"}}));
  for (uint64_t turn = 0; turn < kTurns; ++turn) {
    generator.begin_turn(mix(seed * kTurns + turn));
    TRY(compare(model, generator.draw(kBlocks)));
    if (turn % 4 != 3) continue;
    TRY(compare(model, model.reads_of_all(generator)));
    TRY(model.check_scan(generator.words_of("<key>")[0], generator, ask));
  }
  return check_that_model_objects(model, generator);
}

}  // namespace

int main(int count, char** arguments) try {
  CHECK(count >= 2);
  const Release release = count > 2 && std::string_view(arguments[2]) == "current" ? kCurrent : kRedis70;
  const bool with_streams = count == 2 || release == kCurrent;
  int failures = 0;
  for (uint64_t seed = std::strtoull(arguments[1], nullptr, 10); seed > 0; --seed) {
    const Result<void> result = compare_generator(seed, with_streams, release);
    if (result) continue;
    std::puts(result.error().message.c_str());
    ++failures;
  }
  for (const auto& [name, row] : rows_by_name()) {
    if (compared_names.contains(name) || row->weight == 0 || row->since > release || (name[0] == 'X' && !with_streams))
      continue;
    std::printf("never drawn: %s\n", name.c_str());
    ++failures;
  }
  std::printf("%zu commands of %zu names, %d failures\n", compared_commands, compared_names.size(), failures);
  return failures == 0 ? 0 : 1;
} catch (const std::exception& error) {
  std::puts(error.what());
  return 1;
}
