// Clients publish to a channel and subscribe to it, by name, by pattern and as a shard channel (property
// "subscribers").
//
// Messages come from plain commands, transactions and scripts, also from such as must fail. A MessageLedger judges what
// arrives. Faults may lose any message, so only the audit demands delivery: from each node to each node.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/store_probes.h"
#include "sim/store/clients/workloads/message_ledger.h"
#include "sim/store/clients/workloads/workload.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {

// Arguments: the channel; PUBLISH or SPUBLISH; the message. If the set is not in memory, the script is undone after it
// has published, and runs again.
constexpr const char* kPublishLua =
    "redis.call(ARGV[1], KEYS[1], ARGV[2]) redis.call('SADD', KEYS[1] .. 'sent', ARGV[2])";

class Subscribers final : public Workload {
 public:
  const char* property() const override { return "subscribers"; }

  Result<void> act(Turn& turn, Caller& caller) override {
    const Form& form = kForms[turn.draw(std::size(kForms))];
    if (turn.draw(8) == 0) return publish_in_vain(turn, caller, form);
    for (uint64_t nth = 0, count = 1 + turn.draw(3); nth < count; ++nth)
      TRY(publish(caller, form, kWays[turn.draw(std::size(kWays))], fmt::format("{}.{}", turn.name(), nth)));
    return {};
  }

  Result<void> attend(Turn& turn, Caller& caller) override {
    constexpr Duration kLongestSilence = 10s;
    const Form& form = kForms[turn.draw(std::size(kForms))];
    TRY(caller.call({form.subscribe, form.target}));
    for (uint64_t left = uint64_t{2} << turn.draw(7); left > 0; --left) TRY(receive(caller, kLongestSilence));
    return {};
  }

  Result<void> audit(Turn& turn, Machines machines) override {
    // The same in each attempt; otherwise a form that works would hide one that does not.
    const Form& form = kForms[turn.world.fate().between(0, std::size(kForms) - 1, Choice::kClient, turn.client, 30)];
    std::vector<Caller> subscribers;
    for (const uint32_t machine : machines) {
      subscribers.push_back(TRY(turn.connect(machine)));
      TRY(subscribers.back().call({form.subscribe, form.target}));
    }
    for (const uint32_t machine : machines) {
      Caller publisher = TRY(turn.connect(machine));
      for (const Way way : kWays) {
        const std::string message = fmt::format("{}.n{}.{}", turn.name(), machine, static_cast<int>(way));
        TRY(publish(publisher, form, way, message));
        for (size_t i = 0; i < machines.size(); ++i) TRY(await(subscribers[i], machines[i], message));
      }
    }
    turn.world.trace().note(Probe::subscribers_audited);
    Caller caller = TRY(turn.connect(machines.front()));
    return ledger_.check_committed(texts_of(TRY(caller.call({"SMEMBERS", kSent}))));
  }

 private:
  static constexpr const char* kChannel = "news{1}";
  static constexpr const char* kSent = "news{1}sent";  // the set of the messages that units have published
  struct Form {
    const char* subscribe;
    const char* target;
    const char* publish;
  };
  static constexpr Form kForms[] = {
      {"SUBSCRIBE", kChannel, "PUBLISH"}, {"PSUBSCRIBE", "news{?}", "PUBLISH"}, {"SSUBSCRIBE", kChannel, "SPUBLISH"}};
  enum class Way : uint8_t { kCommand, kTransaction, kScript };
  static constexpr Way kWays[] = {Way::kCommand, Way::kTransaction, Way::kScript};

  Result<void> publish(Caller& caller, const Form& form, Way way, const std::string& message) {
    ledger_.publishing(message, caller.id(), way != Way::kCommand);
    Words command{form.publish, kChannel, message};
    if (way == Way::kScript) command = {"EVAL", kPublishLua, "1", kChannel, form.publish, message};
    const auto reply =
        way == Way::kTransaction ? caller.transact({command, {"SADD", kSent, message}}) : caller.call(command);
    if (outcome_of(reply) == ClientOutcome::kFailed) TRY(ledger_.refused(message));
    return error_of(reply);
  }

  // Publishes in a unit that cannot commit. The ledger does not learn of the message, so nobody may receive it.
  static Result<void> publish_in_vain(Turn& turn, Caller& caller, const Form& form) {
    const uint64_t choice = turn.draw(4);
    if (choice == 0) {
      const std::string script = fmt::format("{} {}", kPublishLua, kGreedyLua);
      return call_greedy_script(turn, caller, {"EVAL", script, "1", kChannel, form.publish, turn.name()});
    }
    TRY(caller.call({"WATCH", kSent}));
    TRY(caller.call({"SADD", kSent, turn.name()}));
    TRY(caller.queue({{form.publish, kChannel, turn.name()}}));
    return error_of(caller.call({choice == 1 ? "DISCARD" : "EXEC"}));
  }

  Result<std::string> receive(Caller& subscriber, Duration wait) {
    const std::vector<std::string> texts = texts_of(TRY(subscriber.listen(wait)));
    if (texts.size() < 3 || !texts[0].ends_with("message") || texts[texts.size() - 2] != kChannel)
      return corrupt("a subscriber got '{}', which is no message", fmt::join(texts, " "));
    TRY(ledger_.received(subscriber.id(), texts.back()));
    return texts.back();
  }

  // Skips other messages, which an earlier attempt of the audit may have published.
  Result<void> await(Caller& subscriber, uint32_t machine, const std::string& message) {
    for (;;) {
      const Result<std::string> got = receive(subscriber, {});
      if (!got)
        return fail(got.error().code,
                    fmt::format("a subscriber at n{} waits for message {}: {}", machine, message, got.error().message));
      if (*got == message) return {};
    }
  }

  MessageLedger ledger_;
};

}  // namespace

std::unique_ptr<Workload> make_subscribers() { return std::make_unique<Subscribers>(); }

}  // namespace mneme::sim
