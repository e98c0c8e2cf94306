#include "sim/store/clients/mixer/waiters.h"

#include <list>

#include "core/store/probes.h"

namespace mneme::sim {

namespace {

constexpr Duration kTimeToArrive = 600ms;  // The time that a waiter needs to reach the leader, even after a slow read.
// The limit on a private node, whose waiters may renew their places in the queue only after a delay.
constexpr Duration kLongestPop = 6s;

class BlockedClient {
 public:
  BlockedClient(const Scene& scene, Caller caller, std::string key)
      : scene_(scene), caller_(std::move(caller)), key_(std::move(key)) {}

  Result<void> block() {
    TRY(caller_.call(select_));
    id_ = std::to_string(TRY(caller_.call({"CLIENT", "ID"})).integer);
    return caller_.send({wait_.blocks});
  }

  // Ends the wait through another connection. Sometimes does nothing, so that the client only closes its connection.
  Result<void> leave() {
    const Words command = scene_.generator.words_of(fmt::format("|CLIENT KILL ID {0}|CLIENT UNBLOCK {0} [ERROR]", id_));
    if (command.empty()) return {};
    Caller other = TRY(scene_.connect());
    for (Duration pause = 10ms; TRY(other.call(command)).integer == 0; pause *= 2) {  // an attempt may be under way
      if (pause > kLongestPop) return not_yet("{} finds no waiter", shown_command(command));
      sleep_for(scene_.env, pause);
    }
    if (command[1] == "KILL") return {};
    const protocol::Reply reply = TRY(caller_.receive(wait_.blocks[0], {.error = "UNBLOCKED"}));
    return demand(command.back() == "ERROR" ? is_error(reply) : is_null(reply), "after {}, the waiter gets {}",
                  shown_command(command), in_one_line(caller_.last_reply()));
  }

  // Adds an element, unless there is one for this client.
  Result<void> feed(const Transact& transact) {
    scene_.judge.execute(select_);
    if (!scene_.judge.is_blind() && !scene_.judge.model.would_block(wait_.blocks)) return {};
    return transact({select_, {"DEL", key_}, wait_.feeds});
  }

  Result<void> take_reply(int64_t since_ms) {
    const protocol::Reply reply = TRY(caller_.receive(wait_.blocks[0], {.error = ""}));
    scene_.judge.ran_since(since_ms);
    return scene_.judge.check(wait_.blocks, reply);
  }

  // After take_reply() has failed: whether the node still has this client waiting.
  Result<bool> is_blocked() const {
    Caller other = TRY(scene_.connect());
    return TRY(other.call({"CLIENT", "LIST", "ID", id_})).text.contains(" flags=b");
  }

 private:
  const Scene& scene_;
  Caller caller_;
  const std::string key_;
  const types::Generator::Wait wait_ = scene_.generator.draw_wait(key_);
  const Words select_ = scene_.generator.words_of("SELECT <home>");
  std::string id_;
};

}  // namespace

Result<void> wait_beside_writes(const Scene& scene, const Transact& transact, const std::string& key,
                                const types::Commands& writes) {
  BlockedClient waiter(scene, TRY(scene.connect()), key);
  TRY(waiter.block());
  sleep_for(scene.env, 1ms * (1 << scene.generator.below(7)));
  const int64_t sent_ms = scene.judge.now_ms();
  TRY(transact(writes));
  TRY(waiter.feed(transact));
  return waiter.take_reply(sent_ms);
}

Result<void> wait_in_queue(const Scene& scene, const Transact& transact, const std::string& key) {
  std::list<BlockedClient> waiters;
  for (uint64_t left = 2 + scene.generator.below(2); left > 0; --left) {
    TRY(waiters.emplace_back(scene, TRY(scene.connect()), key).block());
    sleep_for(scene.env, kTimeToArrive);
  }
  if (scene.generator.below(2) == 0) {
    const auto leaving = std::next(waiters.begin(), static_cast<ptrdiff_t>(scene.generator.below(2)));
    TRY(leaving->leave());
    waiters.erase(leaving);
    sleep_for(scene.env, kTimeToArrive);
  }
  const int64_t sent_ms = scene.judge.now_ms();
  for (size_t place = 1; BlockedClient& waiter : waiters) {
    TRY(waiter.feed(transact));
    const Instant due_at = scene.env.clock.now();
    Result<void> served = waiter.take_reply(sent_ms);
    const bool is_late = served && scene.generator.server().is_private && scene.env.clock.now() > due_at + kLongestPop;
    if (is_late || (fails_with(served, ErrorCode::kTimeout) && TRY(waiter.is_blocked()) && scene.is_undisturbed()))
      return corrupt("waiter {} of {} on {} waits although an element is due to it", place, waiters.size(), key);
    if (!served) return served;
    ++place;
  }
  scene.trace.note(Probe::waiter_order_judged);
  return {};
}

}  // namespace mneme::sim
