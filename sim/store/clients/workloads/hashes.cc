// Each client sends generated commands to a few hashes of its own through the client library, and judges the replies
// with the model (property "hashes"). If the outcome of a write is unknown, it takes new keys.
//
// Unlike a Mixer, this also works with the entries of old releases.
#include <fmt/format.h>

#include "sim/store/clients/workloads/workload.h"
#include "sim/store/model/model.h"

namespace mneme::sim {

namespace {

class OwnHashes final : public Workload {
 public:
  const char* property() const override { return "hashes"; }
  bool attends() const override { return false; }
  bool uses_library() const override { return true; }

  Result<void> act(ClientStep& step, Caller& /*caller*/) override {
    std::optional<Hashes>& hashes = hashes_[{step.client, step.draw(2)}];  // an unknown outcome loses only one
    if (!hashes || hashes->is_lost)
      hashes = Hashes{{fmt::format("{{h{}}}{}.", step.client, step.nth), {"hash", "hash"}, 24}};
    types::Generator& generator = hashes->generator;
    generator.begin_step(step.bits);
    const bool writes = generator.below(3) != 0;
    auto ask = [&](const Words& command) -> Result<protocol::Reply> {
      hashes->is_lost = writes;  // this process may be killed during the call
      const client::Answer answer = step.call_library(command);
      hashes->is_lost = writes && answer.outcome == client::Outcome::kUnknown;
      if (answer.outcome == client::Outcome::kDone && !(writes && answer.raw.starts_with("-OOM ")))
        return answer.reply();
      return fail(ErrorCode::kUnavailable, answer.why);
    };
    if (!writes && generator.below(3) == 0)
      return hashes->model.check_scan(generator.words_of("<key>")[0], generator, ask);
    // The hash then stays in another slot than its pages name, where splits and the oracle of storage meet it.
    if (writes && generator.below(10) == 0) {
      const Words rename = generator.words_of(fmt::format("RENAME <own key> moved{}.{}", step.client, step.nth));
      const protocol::Reply reply = TRY(ask(rename));
      return reply.text.starts_with("CROSSSLOT") || reply.text.contains(kCrossShardLimit)
                 ? Result<void>()
                 : hashes->model.check(rename, reply);
    }
    const Words command = !writes ? generator.read_whole({})
                          : generator.below(8) == 0
                              ? generator.words_of("DEL <key>|RENAME <key> <key>|COPY <key> <key> REPLACE")
                              : generator.draw_one(types::kWrites);
    return hashes->model.check(command, TRY(ask(command)));
  }

  Result<void> audit(ClientStep& step, Machines machines) override {
    Caller caller = TRY(step.connect_to_one_of(machines));
    for (auto& [owner, hashes] : hashes_)
      if (!hashes->is_lost)
        for (const Words& read : hashes->generator.reads_of_own_keys())
          TRY(hashes->model.check(read, TRY(caller.call(read, {.error = ""}))));
    return {};
  }

 private:
  struct Hashes {
    types::Generator generator;
    types::Model model;
    bool is_lost = false;
  };

  std::map<std::pair<uint32_t, uint64_t>, std::optional<Hashes>> hashes_;  // Two for each client.
};

}  // namespace

std::unique_ptr<Workload> make_hashes() { return std::make_unique<OwnHashes>(); }

}  // namespace mneme::sim
