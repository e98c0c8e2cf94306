#include "core/service/routing/snapshot_reads.h"

#include "core/store/probes.h"

namespace mneme::node {

using replica::Outcome;
using replica::Request;

namespace {

// The snapshot holds, so the present state of the key's replica gives the same reply.
void tell_observer(replica::Observer& observer, const LocalSnapshot::Parts& node, const Request& read) {
  if (read.number == 0 || read.words.size() != 2) return;
  const replica::Replica* replica = node.replicas.find(node.map.map().owner_of_key(read.words[1]));
  if (replica == nullptr) return;
  const kv::Origin origin = node.dispatcher.next_origin();
  observer.sending(read.connection, read.number, origin, 0);
  observer.read_served(origin.node, replica->group(), origin, node.map.map().rules(), replica->machine().applied(), 0,
                       1);
}

}  // namespace

void SnapshotReads::run() {
  for (;;) {
    opened_.wait_until([this] { return unsent_ != nullptr; });
    const std::shared_ptr<Round> round = std::exchange(unsent_, nullptr);
    for (auto& [group, call] : round->calls) {
      call.epoch = node_.dispatcher.epoch_of(group);
      call.answers_at_once = true;
      call.on_settled = [&moved = round->moved] { moved.notify_all(); };
      replica::Replica* here = node_.replicas.find(group);
      if (here != nullptr)
        here->read(call);
      else
        call.settle(Outcome::kNotDone);
    }
  }
}

bool SnapshotReads::execute(Requests units) {
  const auto may_read = [](const Request* one) {
    return (one->spec->is(kv::kScript) || kv::reads_named_keys(*one->spec)) && !one->meta.session;
  };
  if (!std::ranges::all_of(units, may_read) || node_.env.clock.now() < resumes_at_ ||
      !hints_.is_worth_trying(*units.front()))
    return false;
  LocalSnapshot snapshot(node_);
  const bool is_done = read(units, snapshot) && wait_for_read_indexes(snapshot) && snapshot.holds();
  hints_.note(*units.front(), is_done);
  node_.env.trace.reached(is_done ? Probe::snapshot_read : Probe::snapshot_read_declined);
  if (is_done) snapshot.announce(units.back()->connection);
  for (Request* request : units) {
    if (is_done) {
      request->outcome = Outcome::kDone;
      if (config_.observer != nullptr) tell_observer(*config_.observer, node_, *request);
    } else {
      reuse(request->text, 0);
      request->held = {};
    }
  }
  return is_done;
}

bool SnapshotReads::read(Requests units, LocalSnapshot& snapshot) {
  const Tuning& tuning = node_.env.tuning;
  size_t bytes = 0;
  for (Request* request : units) {
    if (!snapshot.execute(*request) || !memory_.has_room(*request->spec, request->text.size(), bytes)) return false;
    memory_.keep(*request, std::exchange(bytes, bytes + request->text.size()));
    if (bytes > std::min(tuning.batch_reply_bytes, tuning.reply_bytes)) return false;
  }
  return true;
}

bool SnapshotReads::wait_for_read_indexes(const LocalSnapshot& snapshot) {
  Env& env = node_.env;
  if (!unsent_) unsent_ = std::make_shared<Round>(env.scheduler);
  const std::shared_ptr<Round> round = unsent_;
  std::vector<const replica::Call*> calls;
  calls.reserve(snapshot.shards().size());
  for (const LocalSnapshot::Shard& shard : snapshot.shards())
    calls.push_back(
        &round->calls.try_emplace(shard.group, env.scheduler, shard.group, kv::Origin(), std::vector<Request*>())
             .first->second);
  opened_.notify_one();
  const auto count = [&](Outcome outcome) { return std::ranges::count(calls, outcome, &replica::Call::outcome); };
  if (!round->moved.wait_until(env.clock.timers(), env.clock.now() + config_.heartbeat_interval / 4,
                               [&] { return count(Outcome::kPending) == 0; }))
    resumes_at_ = env.clock.now() + config_.election_timeout;
  return count(Outcome::kDone) == std::ssize(calls);
}

}  // namespace mneme::node
