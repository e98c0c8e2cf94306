// A client that sends generated commands to a few hashes of its own through the client library, and judges the replies
// with the model (property "hashes"). If the outcome of a write is unknown, it takes new keys.
//
// Unlike a Mixer, it needs neither the newest cluster version nor unlimited memory.
#include <fmt/format.h>

#include "sim/store/clients/call_log.h"
#include "sim/store/clients/client_process.h"
#include "sim/store/model/model.h"
#include "sim/store/model/words.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {

class HashClient final : public KvClientProcess {
 public:
  using KvClientProcess::KvClientProcess;

  Result<void> run(Env& env) override {
    return with_library(env, own_.number % 2 == 0, [&](client::Client& client) {
      for_each_operation(env, [&](const PlannedOp& op) { succeeded("hashes", perform(client, op)); });
    });
  }

 private:
  struct Hashes {
    types::Generator generator;
    types::Model model;
    bool is_lost = false;
  };

  Result<void> perform(client::Client& client, const PlannedOp& op) {
    const uint64_t bits = fold(mix(op.nth), op.key);
    std::optional<Hashes>& hashes = hashes_[bits % hashes_.size()];
    if (!hashes || hashes->is_lost)
      hashes = Hashes{{fmt::format("{{h{}}}{}.", own_.number, op.nth), {"hash", "hash"}, 24}};
    types::Generator& generator = hashes->generator;
    generator.begin_turn(bits);
    auto ask = [&](const Words& command) -> Result<protocol::Reply> {
      const bool writes = op.kind != OpKind::kGet;
      hashes->is_lost = writes;  // this process may be killed during the call
      const client::Answer answer = log_.call(client, command);
      hashes->is_lost = writes && answer.outcome == client::Outcome::kUnknown;
      if (answer.outcome == client::Outcome::kDone && !(writes && answer.raw.starts_with("-OOM ")))
        return answer.reply();
      return fail(ErrorCode::kUnavailable, answer.why);
    };
    if (op.kind == OpKind::kGet && op.nth % 3 == 0)
      return hashes->model.check_scan(generator.words_of("<key>")[0], generator, ask);
    // The hash then stays in another slot than its pages name, where splits and the oracle of storage meet it.
    if (op.kind != OpKind::kGet && generator.below(10) == 0) {
      const Words rename = generator.words_of(fmt::format("RENAME <own key> moved{}.{}", own_.number, op.nth));
      const protocol::Reply reply = TRY(ask(rename));
      return reply.text.starts_with("CROSSSLOT") || reply.text.contains(kLoanLimit)
                 ? Result<void>()
                 : hashes->model.check(rename, reply);
    }
    const Words command = op.kind == OpKind::kGet ? generator.read_whole({})
                          : generator.below(8) == 0
                              ? generator.words_of("DEL <key>|RENAME <key> <key>|COPY <key> <key> REPLACE")
                              : generator.draw_one(types::kWrites);
    return hashes->model.check(command, TRY(ask(command)));
  }

  std::array<std::optional<Hashes>, 2> hashes_;  // an unknown outcome loses only one
};

}  // namespace

std::unique_ptr<KvClientProcess> make_hash_client(const ClientParts& parts) {
  return std::make_unique<HashClient>(parts);
}

}  // namespace mneme::sim
