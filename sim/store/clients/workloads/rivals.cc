// Several connections send units for the same keys of several shards at the same moment. The result must be that of one
// shard (property "rivals"). Each race has keys of its own, so unknown outcomes of other races do not matter.
//
//   hot key     Units of all kinds increment one counter, so they share commits. Each gets its own reply and a number
//               of its own, and no member's error or failed WATCH touches the others.
//   pairs       MSET beside MSET, and DEL beside RENAME.
//   libraries   FUNCTION LOAD beside FUNCTION LOAD. Also after a crash, all shards end with the same edition.
//   shortcuts   See shortcuts.h.
//
// The audit adds what holds only without faults (same_results.h, tangle.cc).
#include <set>

#include "sim/store/clients/workloads/same_results.h"
#include "sim/store/clients/workloads/shortcuts.h"
#include "sim/store/plan/limits.h"

namespace mneme::sim {

namespace {

// KEYS[1]: the counter. ARGV[1]: the caller's name.
constexpr const char* kTakeNumberLua =
    "local n = redis.call('INCR', KEYS[1]) redis.call('SET', KEYS[1] .. n, ARGV[1]) return {n, ARGV[1]}";

// One connection in the race for a hot key.
struct Contender {
  enum class Kind : uint8_t { kScript, kTransaction, kPlain, kFailing, kStaleWatch, kOtherDatabase };

  bool increments() const { return kind <= Kind::kPlain; }

  // Sends all but the last command, and returns the last.
  Result<Words> prepare(const std::string& counter) {
    if (kind == Kind::kScript) return Words{"EVAL", kTakeNumberLua, "1", counter, name};
    if (kind == Kind::kPlain) return Words{"INCR", counter};
    if (kind == Kind::kFailing) return Words{"EVAL", "return redis.error_reply('ERR ' .. KEYS[2])", "2", counter, name};
    if (kind == Kind::kOtherDatabase) TRY(caller.call({"SELECT", "0"}));
    if (kind == Kind::kStaleWatch) {
      TRY(caller.call({"WATCH", name}));
      TRY(caller.call({"SET", name, "changed"}));
    }
    const bool writes = kind != Kind::kOtherDatabase;
    TRY(caller.queue({{writes ? "INCR" : "STRLEN", counter}, {"EVAL", "return KEYS[1]", "1", name}}));
    return Words{"EXEC"};
  }

  // Returns the number that the contender has got, or 0 if it has none.
  Result<int64_t> receive() {
    const protocol::Reply reply = TRY(caller.receive("a unit on a hot key", {.error = name}));
    const bool is_pair = reply.elements.size() == 2 && reply.elements[1].text == name;
    const int64_t number = is_pair ? reply.elements[0].integer : reply.integer;
    const bool has_form = kind == Kind::kFailing      ? is_error(reply)
                          : kind == Kind::kStaleWatch ? is_null(reply)
                                                      : is_pair == (kind != Kind::kPlain);
    TRY(demand(has_form && (number > 0) == increments(), "{} gets the reply {}", name,
               in_one_line(caller.last_reply())));
    return number;
  }

  Caller caller;
  Kind kind;
  std::string name;
};

class Rivals final : public Workload {
 public:
  Rivals(const Options* options, bool may_cross)
      : options_(options),
        may_cross_(may_cross),
        has_memory_limit_(options != nullptr && (*options)[KvOption::memory] != 0) {}

  const char* property() const override { return "rivals"; }
  bool attends() const override { return false; }

  Result<void> act(ClientStep& step, Caller& /*caller*/) override {
    const uint64_t choice = step.draw(16);
    // A race is as much work as several other operations.
    if (!may_cross_ || choice >= (options_ != nullptr ? 12 : 8)) return {};
    if (choice < 5 || options_ == nullptr) return race_for_hot_key(step);
    Caller first = TRY(connect(step));
    if (choice != 8) step.draw(1);
    Caller second = TRY(connect(step));
    if (choice >= 8) return choice == 8 ? race_for_entry(step, first, second) : race_of_reader(step, first, second);
    return choice < 7 ? race_on_pair(step, first, second) : race_of_libraries(step, first, second);
  }

  Result<void> audit(ClientStep& step, Machines machines) override {
    if (!may_cross_ || options_ == nullptr) return {};
    Caller caller = TRY(step.connect_to_one_of(machines));
    for (const std::string& library : unconfirmed_libraries_)
      if (TRY(editions_of(caller, library)).size() > 1)
        return not_yet("the shards have different editions of {}", library);
    if (has_memory_limit_ || has_compared_) return {};
    has_compared_ = true;
    const Tuning& tuning = step.env.tuning;
    TRY(demand_same_results(step, machines, tuning));
    // Each unit that waits for a lock takes one of these places, and a lowered limit leaves none for the holder.
    if (tuning.forwards < kRealTuning.forwards || tuning.waiting_reads < kRealTuning.waiting_reads) return {};
    TRY(demand_patience(step, machines[step.draw(machines.size())], 1ms * (*options_)[KvOption::request_timeout]));
    return demand_whole_groups(step, machines, *options_);
  }

 private:
  // Connects to the same node until the next draw.
  Result<Caller> connect(const ClientStep& step) const {
    Caller caller = TRY(step.connect_anywhere());
    TRY(caller.call({"SELECT", kRivalsDatabase}));
    return caller;
  }

  Result<void> race_for_hot_key(ClientStep& step) const {
    using enum Contender::Kind;
    constexpr Contender::Kind kKinds[] = {kScript, kScript, kScript,  kTransaction, kTransaction,  kTransaction,
                                          kPlain,  kPlain,  kFailing, kStaleWatch,  kOtherDatabase};
    const std::string counter = "hot:" + step.name() + ":";
    ClientStep place = step;
    std::vector<Contender> all;
    std::vector<Words> last_commands;
    for (uint64_t left = 4 + step.draw(4); left > 0; --left) {
      if (step.draw(4) == 0) place.draw(1);
      Caller caller = TRY(connect(place));
      all.push_back({std::move(caller), kKinds[step.draw(std::size(kKinds))], fmt::format("{}of{}", counter, left)});
      last_commands.push_back(TRY(all.back().prepare(counter)));
    }
    for (size_t at = 0; at < all.size(); ++at) TRY(all[at].caller.send({last_commands[at]}));
    std::map<int64_t, const Contender*> numbers;
    int64_t unknown = 0;
    for (Contender& one : all) {
      const Result<int64_t> number = one.receive();
      if (is_corrupt(number)) return error_of(number);
      unknown += !number && !is_refused(number) && one.increments() ? 1 : 0;
      if (number.value_or(0) != 0)
        TRY(demand(numbers.emplace(*number, &one).second, "two units have made {} {}", counter, *number));
    }
    Caller reader = TRY(connect(step));
    const auto total = static_cast<int64_t>(leading_number(TRY(reader.call({"GET", counter})).text));
    TRY(demand(total >= std::ssize(numbers) && total <= std::ssize(numbers) + unknown,
               "{} is {} after {} increments and {} of unknown outcome", counter, total, numbers.size(), unknown));
    for (const auto& [number, one] : numbers) {
      const std::string stored = TRY(reader.call({"GETDEL", counter + std::to_string(number)})).text;
      TRY(demand(stored == (one->kind == kScript ? one->name : ""), "{} has got {}, but that key has '{}'", one->name,
                 number, stored));
    }
    return {};
  }

  static Result<void> race_on_pair(ClientStep& step, Caller& first, Caller& second) {
    const std::string a = "left:" + step.name(), b = "right:" + step.name();
    TRY(race(first, {"MSET", a, "1", b, "1"}, second, {"MSET", b, "2", a, "2"}));
    const std::vector<std::string> values = texts_of(TRY(first.call({"MGET", a, b})));
    TRY(demand(values.size() == 2 && values[0] == values[1], "two MSETs have left {}", fmt::join(values, " and ")));
    TRY(race(first, {step.draw(2) == 0 ? "DEL" : "UNLINK", a, b}, second, {"RENAME", a, b}, "no such key"));
    return demand(TRY(first.call({"EXISTS", a, b})).integer == 0, "RENAME has taken {} past its deletion", a);
  }

  Result<void> race_of_libraries(const ClientStep& step, Caller& first, Caller& second) {
    const std::string name = fmt::format("rival{}_{}", step.client, step.nth);
    const auto load = [&](int edition) -> Words {
      return {"FUNCTION", "LOAD", "REPLACE",
              fmt::format("#!lua name={0}\nredis.register_function{{function_name = '{0}', flags = {{'no-writes'}}, "
                          "callback = function() return {1} end}}",
                          name, edition)};
    };
    unconfirmed_libraries_.insert(name);
    TRY(race(first, load(1), second, load(2)));
    const std::set<int64_t> editions = TRY(editions_of(first, name));
    TRY(demand(editions.size() == 1 && !editions.contains(0), "the shards have the editions {} of {}; 0 is none",
               fmt::join(editions, " and "), name));
    TRY(second.call({"FUNCTION", "DELETE", name}));
    unconfirmed_libraries_.erase(name);
    return {};
  }

  static Result<std::set<int64_t>> editions_of(Caller& caller, const std::string& library) {
    std::set<int64_t> editions;
    for (const char* key : kKeysOverSlots)
      editions.insert(TRY(caller.call({"FCALL_RO", library, "1", key}, {.error = "Function not found"})).integer);
    return editions;
  }

  const Options* options_;  // Null if the nodes are real.
  const bool may_cross_;
  const bool has_memory_limit_;
  bool has_compared_ = false;
  std::set<std::string> unconfirmed_libraries_;
};

}  // namespace

std::unique_ptr<Workload> make_rivals(const Options* options, bool may_cross) {
  return std::make_unique<Rivals>(options, may_cross);
}

}  // namespace mneme::sim
