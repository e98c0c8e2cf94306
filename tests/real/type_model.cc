// Sends generated commands to a server, and judges the replies and keyspace notifications with the simulator's model.
// See type_model.py.
//
//   type_model GENERATORS [without-streams | current]
//
// Standard input and the descriptor in SUBSCRIBER are sockets that are connected to the server.
#include <fmt/format.h>
#include <unistd.h>

#include <chrono>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/protocol/request.h"
#include "sim/store/model/event_ledger.h"
#include "sim/store/model/model.h"

using namespace mneme;
using namespace mneme::sim::types;

namespace {

std::set<std::string> compared_names;
size_t compared_commands = 0;
size_t compared_events = 0;
int subscriber = -1;

void send_commands(const Commands& commands) {
  std::string bytes;
  for (const Words& words : commands)
    protocol::put_command(bytes, std::vector<std::string_view>(words.begin(), words.end()));
  CHECK(write(STDIN_FILENO, bytes.data(), bytes.size()) == std::ssize(bytes));
}

Result<protocol::Reply> receive_reply(int socket = STDIN_FILENO) {
  static std::map<int, std::string> buffers;
  std::string& received = buffers[socket];
  for (protocol::ReplyParser parser;;) {
    const auto step = parser.next(received);
    if (step.progress == protocol::Progress::kError) return std::unexpected(step.error);
    if (step.progress == protocol::Progress::kDone)
      return protocol::parse_reply(std::exchange(received, received.substr(step.length)).substr(0, step.length));
    char buffer[4096];
    const ssize_t got = read(socket, buffer, sizeof buffer);
    if (got <= 0) return fail(ErrorCode::kClosed, "the server has closed the connection");
    received.append(buffer, got);
  }
}

Result<protocol::Reply> ask(const Words& words) {
  send_commands({words});
  return receive_reply();
}

int64_t now_ms() { return std::chrono::system_clock::now().time_since_epoch() / std::chrono::milliseconds(1); }

// A write to one more key marks the end of the events.
Result<std::vector<Effect>> receive_events() {
  TRY(ask({"EVAL", "redis.call('SELECT', 14) redis.call('SET', KEYS[1], 1)", "1", "end"}));
  for (std::vector<Effect> events;;) {
    const protocol::Reply message = TRY(receive_reply(subscriber));
    Effect event = sim::event_of(message.elements.at(2).text, message.elements.at(3).text);
    if (event.key == "end" && event.event == "set") return events;
    if (event.key != "end") events.push_back(std::move(event));
  }
}

// Redis also announces a BITFIELD that restores the old string (docs/reference/COMMANDS.md).
Result<void> compare_events(Effects effects, const std::vector<Effect>& events) {
  if (!effects.are_known) return {};
  std::erase_if(effects.all, [](const Effect& effect) { return effect.event == "setbit"; });
  sim::EventLedger ledger(effects);
  for (const Effect& event : events)
    if (const sim::Violation wrong = event.event != "setbit" ? ledger.take(event) : std::nullopt)
      return sim::corrupt("{}", *wrong);
  compared_events += events.size();
  const Effect* missing = ledger.missing();
  return missing == nullptr ? Result<void>() : sim::corrupt("{} lacks the event {}", missing->key, missing->event);
}

// In a transaction, so that no command blocks.
Result<void> compare(Model& model, const Commands& commands) {
  Commands transaction = commands;
  transaction.insert(transaction.begin(), Words{"MULTI"});
  transaction.push_back({"EXEC"});
  const int64_t sent_ms = now_ms();
  send_commands(transaction);
  protocol::Reply reply;
  for (size_t i = 0; i < transaction.size(); ++i) reply = TRY(receive_reply());
  CHECK(reply.elements.size() == commands.size());
  constexpr int64_t kClockErrorMs = 300;
  CHECK(model.set_clock({.now = {Range{sent_ms, now_ms()}.widened(kClockErrorMs)}, .wall_error_ms = kClockErrorMs}));
  const std::vector<Effect> events = TRY(receive_events());
  for (size_t i = 0; i < commands.size(); ++i) {
    TRY(model.check(commands[i], reply.elements[i]));
    compared_names.insert(commands[i][0]);
    ++compared_commands;
  }
  return compare_events(model.take_effects(), events);
}

// Changes a key behind the model's back.
Result<void> check_that_model_objects(Model& model, Generator& generator) {
  TRY(ask({"SET", generator.words_of("<key>")[0], "unexpected"}));
  TRY(receive_events());
  if (compare(model, model.reads_of_all(generator)))
    return fail(ErrorCode::kCorrupt, "the model accepts a wrong value");
  return {};
}

Result<void> compare_generator(uint64_t seed, bool with_streams, Release release) {
  constexpr uint64_t kSteps = 40;
  Generator generator(fmt::format("{{{}}}", seed), mix(seed),
                      {.is_private = seed % 2 == 0, .is_redis = true, .release = release});
  if (!with_streams && generator.main_keys().contains(generator.tag() + "stream1")) return {};
  generator.publishes = true;
  Model model;
  model.set_release(release);
  TRY(compare(model, {Words{"SELECT", "0"}, {"FLUSHALL"}, Words{"SCRIPT", "FLUSH"}}));
  for (uint64_t nth_step = 0; nth_step < kSteps; ++nth_step) {
    generator.begin_step(mix(seed * kSteps + nth_step));
    TRY(compare(model, generator.draw(kBlocks)));
    if (nth_step % 4 != 3) continue;
    TRY(compare(model, model.reads_of_all(generator)));
    TRY(model.check_scan(generator.words_of("<key>")[0], generator, ask));
    if (generator.server().is_private) TRY(model.check_scan_of_keys(generator, ask));
  }
  return check_that_model_objects(model, generator);
}

}  // namespace

int main(int count, char** arguments) try {
  CHECK(count >= 2);
  const Release release = count > 2 && std::string_view(arguments[2]) == "current" ? kCurrent : kRedis70;
  const bool with_streams = count == 2 || release == kCurrent;
  subscriber = std::stoi(std::getenv("SUBSCRIBER"));
  int failures = 0;
  for (uint64_t seed = std::strtoull(arguments[1], nullptr, 10); seed > 0; --seed) {
    const Result<void> result = compare_generator(seed, with_streams, release);
    if (result) continue;
    std::puts(result.error().message.c_str());
    ++failures;
  }
  for (const auto& [name, row] : rows_by_name()) {
    if (name.starts_with("JSON.")) continue;  // the peers have no module for it
    if (compared_names.contains(name) || row->weight == 0 || row->since > release || (name[0] == 'X' && !with_streams))
      continue;
    std::printf("never drawn: %s\n", name.c_str());
    ++failures;
  }
  std::printf("%zu commands of %zu names, %zu events, %d failures\n", compared_commands, compared_names.size(),
              compared_events, failures);
  return failures == 0 ? 0 : 1;
} catch (const std::exception& error) {
  std::puts(error.what());
  return 1;
}
