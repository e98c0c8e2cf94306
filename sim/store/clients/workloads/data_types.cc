// Each client sends generated commands of all data types to keys of its own, and compares every reply with a model
// (types/model.h; property "data types"). An operation is a series of commands that may write, then a pipeline of
// reads.
//
// The model must know what was executed, so most clients write in transactions with a marker:
//
//   WATCH marker;  MULTI;  the commands;  HSET marker done 7;  EXEC
//
// If the reply is lost, the client changes the marker, so the transaction can no longer be executed. The field `done`
// then tells whether it was. The other clients write in plain pipelines, and take new keys after a lost reply.
#include <fmt/format.h>

#include "core/base/hash.h"
#include "sim/store/clients/workloads/workload.h"
#include "sim/store/model/model.h"

namespace mneme::sim {

namespace {

// The keys of one client, and their model. All methods with a Caller suspend.
class ModelledKeys {
 public:
  ModelledKeys(std::string tag, uint64_t seed)
      : seed_(seed), generator_(std::move(tag), seed), uses_transactions_(mix(seed) % 4 != 0) {}

  // True if the state of the keys cannot be known any more.
  bool is_lost() const { return is_lost_; }

  // Must succeed before each write_and_read() and audit(): resolves unknown outcomes, and waits for an expiry.
  Result<void> catch_up(Caller& caller) {
    if (!unanswered_.empty()) TRY(resolve(caller));
    if (expiring_.empty()) return {};
    if (TRY(caller.call({"EXISTS", expiring_})).integer != 0)
      return fail(ErrorCode::kUnavailable, expiring_ + " has not expired");
    expiring_.clear();
    return {};
  }

  Result<void> write_and_read(Turn& turn, Caller& caller, bool lets_key_expire) {
    generator_.begin_turn(fold(seed_, turn.bits));
    types::Commands writes = generator_.draw(uses_transactions_ ? types::kBlocks : types::kChooses);
    if (lets_key_expire) writes.push_back(generator_.draw(types::short_expiry_row()));
    TRY(uses_transactions_ ? transact(caller, writes) : write_in_pipeline(caller, writes));
    if (!expiring_.empty()) return {};

    const std::string key = generator_.words_of("<key>")[0];
    types::Commands reads = generator_.draw(types::kReads);
    model_.add_reads_of(key, generator_, reads);
    TRY(pipeline(caller, reads));
    if (turn.draw(4) != 0) return {};
    return model_.check_scan(key, generator_, [&](const types::Words& command) { return caller.call(command); });
  }

  Result<void> audit(Caller& caller) { return pipeline(caller, model_.reads_of_all(generator_)); }

 private:
  static Caller::Expected any_error() { return {.error = ""}; }  // the model judges errors, too
  std::string marker() const { return generator_.tag() + "marker"; }

  static std::vector<types::Words> words_of(const types::Commands& commands) {
    std::vector<types::Words> all;
    all.reserve(commands.size());
    for (const types::Command& command : commands) all.push_back(command.words);
    return all;
  }

  Result<void> pipeline(Caller& caller, const types::Commands& commands) {
    TRY(caller.send(words_of(commands)));
    for (const types::Command& command : commands)
      TRY(model_.check(command, TRY(caller.receive(command.words[0], any_error()))));
    return {};
  }

  Result<void> write_in_pipeline(Caller& caller, const types::Commands& commands) {
    TRY(caller.call({"EXISTS", marker()}));  // a shard that is down then costs no keys
    is_lost_ = true;
    TRY(pipeline(caller, commands));
    is_lost_ = false;
    note_expiry(commands);
    return {};
  }

  Result<void> transact(Caller& caller, const types::Commands& commands) {
    std::vector<types::Words> queued = words_of(commands);
    queued.push_back({"HSET", marker(), "done", std::to_string(++transactions_)});
    TRY(caller.call({"WATCH", marker()}));
    TRY(caller.queue(queued));
    unanswered_ = commands;
    const Result<protocol::Reply> reply = caller.call({"EXEC"}, any_error());
    if (outcome_of(reply) != ClientOutcome::kUnknown) unanswered_.clear();
    if (!reply || is_null(*reply)) return error_of(reply);
    if (reply->elements.size() != queued.size())
      return fail(ErrorCode::kCorrupt,
                  fmt::format("EXEC of {} commands -> {}", queued.size(), in_one_line(caller.last_reply())));
    for (size_t i = 0; i < commands.size(); ++i) TRY(model_.check(commands[i], reply->elements[i]));
    note_expiry(commands);
    return {};
  }

  Result<void> resolve(Caller& caller) {
    TRY(caller.call({"HINCRBY", marker(), "changes", "1"}));
    if (TRY(caller.call({"HGET", marker(), "done"})).text == std::to_string(transactions_)) {
      for (const types::Command& command : unanswered_) {
        is_lost_ |= command.row->access == types::kChooses;
        if (!is_lost_) model_.execute(command);
      }
      note_expiry(unanswered_);
    }
    unanswered_.clear();
    return {};
  }

  void note_expiry(const types::Commands& executed) {
    if (executed.back().row == &types::short_expiry_row()) expiring_ = executed.back().words[1];
  }

  uint64_t seed_;
  types::Generator generator_;
  types::Model model_;
  bool uses_transactions_;
  uint64_t transactions_ = 0;
  types::Commands unanswered_;  // of the last transaction, while its outcome is unknown
  std::string expiring_;        // a key that the model has deleted, and that the store may still have
  bool is_lost_ = false;
};

class DataTypes final : public Workload {
 public:
  const char* property() const override { return "data types"; }
  bool attends() const override { return false; }

  Result<void> act(Turn& turn, Caller& caller) override {
    std::optional<ModelledKeys>& keys = of_client_[turn.client];
    if (keys) TRY(keys->catch_up(caller));
    if (!keys || keys->is_lost()) keys.emplace("{" + turn.name() + "}", fold(mix(turn.key), keys ? turn.nth : 0));
    return keys->write_and_read(turn, caller, turn.draw(12) == 0);
  }

  Result<void> audit(Turn& turn, Machines machines) override {
    Caller caller = TRY(turn.connect_to_one_of(machines));
    for (auto& [client, keys] : of_client_) {
      TRY(keys->catch_up(caller));
      if (!keys->is_lost()) TRY(keys->audit(caller));
    }
    const Result<void> further = go_on(turn, caller);
    return !further && further.error().code == ErrorCode::kCorrupt ? further : Result<void>();
  }

 private:
  // Faults make most planned operations fail, so the audit adds some on the same keys. Only their replies are judged.
  Result<void> go_on(Turn& turn, Caller& caller) {
    constexpr size_t kOperations = 30;
    for (auto& [client, keys] : of_client_)
      for (size_t i = 0; i < kOperations / of_client_.size() && !keys->is_lost(); ++i)
        TRY(keys->write_and_read(turn, caller, /*lets_key_expire=*/false));
    return {};
  }

  std::map<uint32_t, std::optional<ModelledKeys>> of_client_;
};

}  // namespace

std::unique_ptr<Workload> make_data_types() { return std::make_unique<DataTypes>(); }

}  // namespace mneme::sim
