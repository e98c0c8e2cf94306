#include "core/service/routing/local_snapshot.h"

#include "core/kv/machine/instant_reader.h"
#include "core/protocol/reply.h"

namespace mneme::node {

LocalSnapshot::Shard* LocalSnapshot::shard_of(GroupId group) {
  constexpr size_t kExpectedShards = 16;
  if (const auto known = std::ranges::find(shards_, group, &Shard::group); known != shards_.end()) return &*known;
  replica::Replica* here = node_.replicas.find(group);
  if (here == nullptr || !(here->leads() || node_.dispatcher.has_ready_follower(group))) return nullptr;
  kv::GroupState* state = here->reads().applied_state();
  if (state == nullptr || state->seal() != 0 || state->store().commits.locks.of_shard() != nullptr) return nullptr;
  shards_.reserve(kExpectedShards);
  return &shards_.emplace_back(Shard{group, here->id(), state, here->reads().now_ms(), kv::ReadSet(*state)});
}

bool LocalSnapshot::execute(replica::Request& request) {
  request.text.clear();
  node_.storage.cache->access_times.set_time(node_.env.clock.now());
  is_untouching_ = request.meta.is_untouching;
  is_in_script_ = request.spec->is(kv::kScript);
  return is_in_script_ ? run_script(request) : read(*request.spec, request.args(), request.meta.database, request.text);
}

bool LocalSnapshot::run_script(replica::Request& script) {
  const Shard* first = shard_of(node_.map.map().owner_of(script.slot));
  if (first == nullptr || work_ > node_.env.tuning.turn_work) return false;
  kv::ScriptReader& reader = node_.storage.script_reader;
  const uint64_t work_before = reader.work();
  std::optional<kv::Effects> effects =
      reader.run({*script.spec, script.args(), script.meta, fold(static_cast<uint64_t>(begun_.ns), work_before),
                  node_.storage.announcer.wanted(/*is_responsible=*/true)},
                 first->state->scripts(), *this, script.text);
  work_ += reader.work() - work_before;
  node_.env.clock.spend(Duration(reader.work() - work_before));
  if (!effects) return false;
  effects_.push_back(std::move(*effects));
  return true;
}

bool LocalSnapshot::read(const kv::CommandSpec& spec, kv::Args args, uint8_t database, std::string& out) {
  return spec.traits.gather == kv::Gather::kNone ? read_in_one_shard(spec, args, database, out)
                                                 : read_key_by_key(spec, args.subspan(1), database, out);
}

// MGET, EXISTS and TOUCH.
bool LocalSnapshot::read_key_by_key(const kv::CommandSpec& spec, kv::Args keys, uint8_t database, std::string& out) {
  const bool counts = spec.traits.gather == kv::Gather::kSum;
  const kv::CommandSpec& of_one = counts ? spec : *kv::store_commands().find("get");
  const Tuning& tuning = node_.env.tuning;
  const size_t begin = out.size();
  int64_t found = 0;
  if (!counts) protocol::put_array(out, keys.size());
  for (const std::string_view& key : keys) {
    if (!read_in_one_shard(of_one, std::array{of_one.name, key}, database, out)) return false;
    if (out.size() - begin > std::min(tuning.batch_reply_bytes, tuning.reply_bytes)) return false;
    if (counts) {
      found += out.ends_with(":1\r\n") ? 1 : 0;
      out.resize(begin);
    } else if (&key == keys.data()) {
      protocol::expect_alike(out, begin, keys.size());
    }
  }
  if (counts) protocol::put_integer(out, found);
  return true;
}

// Uses the shard of the first key. Returns false if another key belongs to a different shard.
bool LocalSnapshot::read_in_one_shard(const kv::CommandSpec& spec, kv::Args args, uint8_t database, std::string& out) {
  Shard* shard = nullptr;
  bool has_keys = true;
  kv::for_each_key(spec, args, [&](std::string_view key) {
    if (shard == nullptr && has_keys) shard = shard_of(node_.map.map().owner_of_key(key));
    if (is_in_script_) key = keys_of_scripts_.emplace_front(key);
    has_keys = has_keys && shard != nullptr && shard->keys.add(*shard->state, key, database);
  });
  if (shard == nullptr || !has_keys) return false;
  kv::InstantReader reader(*shard->state, shard->now_ms, static_cast<uint64_t>(begun_.ns) + work_, work_,
                           is_untouching_);
  const bool is_done = reader.read(spec, args, database, out);
  lookups_ += reader.take_lookups();
  return is_done;
}

bool LocalSnapshot::holds() const {
  // A replica that has not heard its leader for long may have had the wrong time.
  constexpr int64_t kRoundingMs = 2;
  const int64_t passed_ms = (node_.env.clock.now() - begun_) / 1ms;
  return std::ranges::all_of(shards_, [&](const Shard& shard) {
    replica::Replica* here = node_.replicas.find(shard.group);
    kv::GroupState* state = here != nullptr && here->id() == shard.replica ? here->reads().applied_state() : nullptr;
    return state != nullptr && std::abs(here->reads().now_ms() - shard.now_ms - passed_ms) <= kRoundingMs &&
           shard.keys.holds(*state);
  });
}

void LocalSnapshot::announce(uint64_t connection) {
  replica::Announcer& announcer = node_.storage.announcer;
  announcer.lookups += lookups_;
  for (kv::Effects& effects : effects_) announcer.announce(effects, /*is_responsible=*/true, connection);
}

}  // namespace mneme::node
