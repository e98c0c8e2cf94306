// Clients publish to a channel and subscribe to it, by name, by pattern and as a shard channel (property
// "subscribers").
//
// Messages come from plain commands, transactions and scripts, including some that must fail. If the nodes publish
// keyspace events, those of SET count as messages, too. A MessageLedger judges what arrives. Under any faults, a
// subscriber stays until it has all its pending messages, or its connection fails; release() reports one that still
// waits. Without faults no subscriber may be disconnected. The audit demands delivery from each node to each node, and
// that each node counts all subscribers.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/hash.h"
#include "core/store/probes.h"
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
  Subscribers(const Options* options, bool may_cross) : options_(options), may_cross_(may_cross) {}

  const char* property() const override { return "subscribers"; }

  Result<void> act(ClientStep& step, Caller& caller) override {
    const Form& form = kForms[step.draw(std::size(kForms))];
    // In a stream of messages the next one reveals a gap, so some runs have only a few.
    const uint64_t rarity = step.world.fate().between(0, 2, Choice::kClient, xxh3(property())) == 0 ? 16 : 1;
    if (step.draw(rarity) != 0) return {};
    if (step.draw(8) == 0) return publish_in_vain(step, caller, form);
    for (uint64_t nth = 0, count = 1 + step.draw(3); nth < count; ++nth) {
      const std::string message = fmt::format("{}.{}", step.name(), nth);
      const bool crosses = step.draw(4) == 0 && may_cross_;
      if (has_events() && step.draw(3) == 0)
        TRY(set_key(caller, step.draw(kTags), message));
      else
        TRY(publish(caller, form, crosses ? Way::kAcrossShards : kWays[step.draw(std::size(kWays))], message,
                    /*is_promised=*/true));
    }
    return {};
  }

  Result<void> attend(ClientStep& step, Caller& caller) override {
    if (is_releasing_) return {};
    const Form& form = has_events() && step.draw(3) == 0 ? kEvents : kForms[step.draw(std::size(kForms))];
    const Words subscribe{form.subscribe, form.target};
    TRY(step.draw(4) == 0 ? caller.transact({subscribe}) : caller.call(subscribe));
    ledger_.subscribed(caller.id(), form.publish);
    const fiber::Finally leave(step.env.scheduler, [&] { waiting_.erase(caller.id()); });
    waiting_[caller.id()] = "has not finished";
    Result<void> stayed = stay(step, caller);
    if (!stayed && stayed.error().message.contains("closed") && is_calm(step))
      return corrupt("a subscriber is disconnected in a run without faults: {}", stayed.error().message);
    return stayed;
  }

  Result<void> release(ClientStep& /*step*/, Machines /*machines*/) override {
    is_releasing_ = true;
    if (waiting_.empty()) return {};
    return not_yet("subscriber #{} is still connected, and {}", waiting_.begin()->first, waiting_.begin()->second);
  }

  Result<void> audit(ClientStep& step, Machines machines) override {
    // The same in each attempt; otherwise a form that works would hide one that does not.
    const Form& form = kForms[step.world.fate().between(0, std::size(kForms) - 1, Choice::kClient, step.client, 30)];
    std::vector<Caller> subscribers;
    for (const uint32_t machine : machines) {
      subscribers.push_back(TRY(step.connect(machine)));
      TRY(subscribers.back().call({form.subscribe, form.target}));
    }
    for (const uint32_t machine : machines) {
      Caller publisher = TRY(step.connect(machine));
      if (form.count != nullptr) {
        TRY(publisher.call({"PUBSUB", form.count, form.target}));
        TRY(check_count(publisher, "PUBSUB", machines.size()));
      }
      for (const Way way : kWays) {
        const std::string message = fmt::format("{}.n{}.{}", step.name(), machine, static_cast<int>(way));
        TRY(publish(publisher, form, way, message, /*is_promised=*/false));
        if (way == Way::kCommand) TRY(check_count(publisher, form.publish, machines.size()));
        for (size_t i = 0; i < machines.size(); ++i) TRY(await(subscribers[i], machines[i], message));
      }
    }
    step.world.trace().note(Probe::subscribers_audited);
    Caller caller = TRY(step.connect(machines.front()));
    std::vector<std::string> stored = texts_of(TRY(caller.call({"SMEMBERS", kSent})));
    for (const std::string& key : set_keys_)
      if (TRY(caller.call({"EXISTS", key})).integer == 1) stored.push_back(key);
    return ledger_.check_committed(stored);
  }

 private:
  static constexpr const char* kChannel = "news{1}";
  static constexpr const char* kSent = "news{1}sent";  // the set of the messages that units have published
  struct Form {
    const char* subscribe;
    const char* target;
    const char* publish;
    const char* count;  // a sub-command of PUBSUB; may be null
  };
  static constexpr Form kForms[] = {{"SUBSCRIBE", kChannel, "PUBLISH", "NUMSUB"},
                                    {"PSUBSCRIBE", "news{?}", "PUBLISH", nullptr},
                                    {"SSUBSCRIBE", kChannel, "SPUBLISH", "SHARDNUMSUB"}};
  static constexpr Form kEvents{"SUBSCRIBE", "__keyevent@0__:set", "SET", nullptr};
  static constexpr std::string_view kKeyPrefix = "told{";  // Begins the keys whose events are judged.
  static constexpr uint64_t kTags = 4;                     // The number of hash tags among those keys.
  enum class Way : uint8_t { kCommand, kTransaction, kScript, kAcrossShards };
  static constexpr Way kWays[] = {Way::kCommand, Way::kTransaction, Way::kScript};

  bool has_events() const {
    return options_ != nullptr && (*options_)[KvOption::events] != 0 && (*options_)[KvOption::applications] != 0;
  }

  // A node keeps as many bytes of messages as it queues for a peer, and seeds may make that less than one round trip.
  bool is_calm(const ClientStep& step) const {
    return options_ != nullptr && step.world.trace().struck().empty() &&
           step.env.tuning.peer_queue_bytes == kRealTuning.peer_queue_bytes;
  }

  // The last reply must end with the number `subscribers`. A node that is silent for a moment is not counted.
  static Result<void> check_count(const Caller& caller, std::string_view command, size_t subscribers) {
    if (caller.last_reply().ends_with(fmt::format(":{}\r\n", subscribers))) return {};
    return not_yet("{} gives {} for {} subscribers", command, in_one_line(caller.last_reply()), subscribers);
  }

  Result<void> note_outcome(const std::string& message, const Result<protocol::Reply>& reply) {
    if (reply) ledger_.acknowledged(message);
    if (outcome_of(reply) == ClientOutcome::kFailed) TRY(ledger_.refused(message));
    return error_of(reply);
  }

  Result<void> publish(Caller& caller, const Form& form, Way way, const std::string& message, bool is_promised) {
    ledger_.publishing(message, caller.id() * (kTags + 1), way != Way::kCommand, is_promised ? form.publish : "");
    const Words command{form.publish, kChannel, message};
    if (way == Way::kCommand) return note_outcome(message, caller.call(command));
    if (way == Way::kScript)
      return note_outcome(message, caller.call({"EVAL", kPublishLua, "1", kChannel, form.publish, message}));
    std::vector<Words> commands{command, {"SADD", kSent, message}};
    if (way == Way::kAcrossShards) commands.push_back({"INCR", "news{2}count"});
    return note_outcome(message, caller.transact(commands));
  }

  // Events keep their order within a slot, so each tag of a connection counts as a publisher.
  Result<void> set_key(Caller& caller, uint64_t tag, const std::string& name) {
    const std::string key = fmt::format("{}{}}}{}", kKeyPrefix, tag, name);
    ledger_.publishing(key, caller.id() * (kTags + 1) + 1 + tag, /*in_unit=*/true, kEvents.publish);
    set_keys_.push_back(key);
    return note_outcome(key, caller.call({"SET", key, "1"}));
  }

  // Listens for a drawn time, and then until all messages have come that were pending at the end of that time.
  Result<void> stay(ClientStep& step, Caller& subscriber) {
    constexpr Duration kPause = 200ms;
    for (uint64_t left = uint64_t{1} << step.draw(7); left > 0 && !is_releasing_; --left) {
      sleep_for(step.env, kPause);
      TRY(take_all(subscriber));
    }
    if (Result<void> resolved = resolve_doubts(step, subscriber); is_corrupt(resolved)) return resolved;
    const std::vector<std::string> pending = ledger_.pending(subscriber.id());
    for (;; sleep_for(step.env, kPause)) {
      TRY(take_all(subscriber));
      const std::vector<std::string> still = ledger_.pending(subscriber.id());
      const auto lacking = std::ranges::find_first_of(pending, still);
      if (lacking == pending.end()) return {};
      waiting_[subscriber.id()] = fmt::format("has missed {}", *lacking);
    }
  }

  // Reads which units have committed although their publishers do not know it.
  Result<void> resolve_doubts(ClientStep& step, const Caller& subscriber) {
    const std::vector<std::string> doubtful = ledger_.in_doubt(subscriber.id());
    if (doubtful.empty()) return {};
    Caller reader = TRY(step.connect_anywhere());
    for (const std::string& message : doubtful) {
      const Words read =
          message.starts_with(kKeyPrefix) ? Words{"EXISTS", message} : Words{"SISMEMBER", kSent, message};
      if (TRY(reader.call(read)).integer == 1) ledger_.committed(message);
    }
    return {};
  }

  Result<void> take_all(Caller& subscriber) {
    for (const protocol::Reply& message : TRY(take_messages(subscriber))) TRY(take(subscriber, message));
    return {};
  }

  // Publishes in a unit that cannot commit. The ledger does not learn of the message, so nobody may receive it.
  static Result<void> publish_in_vain(ClientStep& step, Caller& caller, const Form& form) {
    const uint64_t choice = step.draw(4);
    if (choice == 0) {
      const std::string script = fmt::format("{} {}", kPublishLua, kGreedyLua);
      return call_greedy_script(step, caller, {"EVAL", script, "1", kChannel, form.publish, step.name()});
    }
    TRY(caller.call({"WATCH", kSent}));
    TRY(caller.call({"SADD", kSent, step.name()}));
    TRY(caller.queue({{form.publish, kChannel, step.name()}}));
    return error_of(caller.call({choice == 1 ? "DISCARD" : "EXEC"}));
  }

  Result<std::string> take(const Caller& subscriber, const protocol::Reply& message) {
    const std::vector<std::string> texts = texts_of(message);
    const bool is_event = texts.size() == 3 && texts[1] == kEvents.target;
    if (texts.size() < 3 || !texts[0].ends_with("message") || (texts[texts.size() - 2] != kChannel && !is_event))
      return corrupt("a subscriber got '{}', which is no message", fmt::join(texts, " "));
    if (!is_event || texts.back().starts_with(kKeyPrefix)) TRY(ledger_.received(subscriber.id(), texts.back()));
    return texts.back();
  }

  Result<std::string> receive(Caller& subscriber) { return take(subscriber, TRY(subscriber.listen({}))); }

  // Skips other messages, which an earlier attempt of the audit may have published.
  Result<void> await(Caller& subscriber, uint32_t machine, const std::string& message) {
    for (;;) {
      const Result<std::string> got = receive(subscriber);
      if (!got)
        return fail(got.error().code,
                    fmt::format("a subscriber at n{} waits for message {}: {}", machine, message, got.error().message));
      if (*got == message) return {};
    }
  }

  const Options* options_;  // may be null
  const bool may_cross_;
  MessageLedger ledger_;
  std::vector<std::string> set_keys_;
  std::map<uint64_t, std::string> waiting_;  // the subscribers in stay(), and why they are there
  bool is_releasing_ = false;
};

}  // namespace

std::unique_ptr<Workload> make_subscribers(const Options* options, bool may_cross) {
  return std::make_unique<Subscribers>(options, may_cross);
}

}  // namespace mneme::sim
