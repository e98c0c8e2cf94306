#include "sim/store/model/log_model.h"

#include <algorithm>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/kv/commands/restore/stored_form.h"
#include "core/kv/entries/internal.h"
#include "core/kv/rows/command.h"

namespace mneme::sim {

namespace {

bool is_shared_key(std::string_view word) { return word.starts_with(KvModel::kSharedPrefix); }

bool is_followed(std::string_view word) {
  return is_shared_key(word) || (word.starts_with('k') && word.find_first_not_of("0123456789", 1) == word.npos);
}

// For XGROUP CREATE, that of the sub-command. Null: the store rejects the words before it looks at any key.
const kv::CommandSpec* store_row_of(kv::Args args) {
  std::string error;
  return kv::store_commands().check(args, error, kv::Sender::kNode);
}

std::string_view first_key(const std::vector<std::string_view>& args) {
  const auto shared = std::ranges::find_if(args, is_shared_key);
  return shared != args.end() ? *shared : args[1];
}

// The key that decides the shard of a command, also of one that the model does not follow, such as a script.
std::string_view routing_key(const std::vector<std::string_view>& args) {
  std::optional<std::string_view> first;
  if (const kv::CommandSpec* spec = std::ranges::none_of(args, is_shared_key) ? store_row_of(args) : nullptr)
    kv::for_each_key(*spec, args, [&](std::string_view key) { first = first.value_or(key); });
  return first.value_or(first_key(args));
}

}  // namespace

const KvModel::Version& KvModel::version_at(std::string_view key, LogIndex at) const {
  static const Version kAbsent;
  const auto found = keys_.find(key);
  if (found == keys_.end()) return kAbsent;
  const auto after = std::ranges::upper_bound(found->second, at, {}, &Version::index);
  return after == found->second.begin() ? kAbsent : *std::prev(after);
}

void KvModel::put(const std::string& key, Version version) {
  version.index = last_;
  if (version.expiry() != 0) deadlines_.emplace(version.expiry(), key);
  keys_[key].push_back(std::move(version));
}

Lifetime KvModel::lifetime(LogIndex at, std::string_view key) const {
  const Version& version = version_at(key, at);
  return version.expiry() > times_[at.value] ? version.life : Lifetime();
}

namespace {

bool ends_unit(const kv::CommandMeta& meta) {
  return !(meta.flags & kv::kInTransaction) || (meta.flags & kv::kLastOfTransaction);
}

size_t count_units(kv::BatchReader reader) {
  size_t units = 0;
  kv::CommandMeta meta;
  for (std::vector<std::string_view> args; reader.next(meta, args);) units += ends_unit(meta) ? 1 : 0;
  return units;
}

}  // namespace

const std::vector<KvModel::Answer>& KvModel::apply(LogIndex index, std::string_view payload, const Times& times) {
  CHECK(index == last_.next());
  answers_.clear();
  expired_.clear();
  found_.clear();
  auto reader = kv::BatchReader::open(payload);
  CHECK(reader.has_value());
  last_ = index;
  is_old_entry_ = reader->header().cluster_version < 4;
  has_lock_escalation_ = reader->header().cluster_version >= 6;
  times_.push_back(std::max(times_.back(), reader->header().log_time_ms));
  for (auto due = deadlines_.begin(); due != deadlines_.end() && due->first <= times_.back();
       due = deadlines_.erase(due))
    if (const Version& version = keys_[due->second].back(); version.expiry() == due->first)
      expired_.push_back({due->second, version.life, times.applied});
  const int64_t wall_ms = reader->header().wall_time_ms;
  if (wall_ms > 0 && std::abs(wall_ms - times_.back() - wall_ahead_) > 250) wall_ahead_ = wall_ms - times_.back();
  std::erase_if(barriers_, [this](const auto& one) { return one.second.until_ms <= times_.back(); });
  defers_client_ = false;
  if (is_stale(*reader)) return answers_;
  kv::CommandMeta meta;
  std::vector<Command> unit(1);
  std::vector<uint8_t> databases;
  for (size_t units_left = count_units(*reader); reader->next(meta, unit.back());) {
    databases.push_back(meta.database);
    if (meta.flags & kv::kNextClient) defers_client_ = false;
    if (!ends_unit(meta)) {
      unit.emplace_back();
      continue;
    }
    if (units_left-- <= times.deferred) defers_client_ = true;
    apply_unit(unit, databases, meta, times);
    databases.clear();
    unit.assign(1, {});
  }
  shard_lock_ = times.shard_lock;
  return answers_;
}

void KvModel::apply_unit(const std::vector<Command>& commands, const std::vector<uint8_t>& databases,
                         const kv::CommandMeta& meta, const Times& times) {
  auto refuse = [&](const char* why) {
    answers_.insert(answers_.end(), commands.size(), {types::Expected::error(why), false});
  };
  const bool spread = std::any_of(commands.begin(), commands.end(), [&](const Command& command) {
    return command.size() > 1 && commands[0].size() > 1 &&
           shard_.rules.slot_of(command[1]) != shard_.rules.slot_of(commands[0][1]);
  });
  const auto is_foreign = [&](const Command& command) {
    return command.size() > 1 && is_followed(command[1]) && !owns(command);
  };
  const bool crosses = is_old_entry_ && spread && shard_.slots.size() < kSlots;
  // A shard of several leaves FLUSHDB to the coordinator.
  const bool escalates = has_lock_escalation_ && shard_.slots.size() < kSlots && commands[0][0] == "FLUSHDB";
  const bool is_stopped =
      escalates || (!is_old_entry_ && std::ranges::any_of(commands, is_foreign)) || is_barred(commands, times);
  if (defers_client_) return refuse("TRYAGAIN");
  if (!owns(commands[0])) return refuse("CLUSTERDOWN Hash slot not served");
  if (crosses && !meta.session) return refuse("CROSSSLOT");
  Session* session = meta.session ? use_session(meta.session.value) : nullptr;
  if (session) session->acknowledged = std::max(session->acknowledged, meta.ack);
  // The client has acknowledged this number, so it is refused even if its command arrives for the first time.
  if (meta.session && (!session || meta.sequence <= session->acknowledged)) return refuse("EXPIRED");
  if (session)
    if (auto known = session->replies.find(meta.sequence); known != session->replies.end()) {
      for (const types::Expected& reply : known->second) answers_.push_back({reply, false});
      return;
    }
  if (crosses) return refuse("CROSSSLOT");
  defers_client_ = is_stopped;
  if (is_stopped) return refuse("TRYAGAIN");
  types::Array replies;
  for (size_t i = 0; i < commands.size(); ++i) {
    replies.push_back(execute(commands[i], databases[i], answers_.size(), times));
    answers_.push_back({replies.back(), true});
  }
  const kv::CommandSpec* spec = session || (meta.flags & kv::kInTransaction) ? nullptr : store_row_of(commands[0]);
  defers_client_ = has_lock_escalation_ && spec != nullptr && spec->is(kv::kBlocking) && !spec->is(kv::kBlockOption) &&
                   replies[0].difference({.kind = protocol::Reply::Kind::kNull}).empty();
  if (session) session->replies[meta.sequence] = std::move(replies);
}

bool KvModel::is_barred(const std::vector<Command>& commands, const Times& times) const {
  const bool stops_writes = std::ranges::any_of(barriers_, [](const auto& one) { return one.second.stops_writes; });
  return std::ranges::any_of(commands, [&](const Command& command) {
    if (command[0] == "FLUSHDB") return stops_writes || times.has_locks || shard_lock_;
    const kv::CommandSpec* spec = stops_writes || shard_lock_ ? store_row_of(command) : nullptr;
    if (spec != nullptr && shard_lock_ && spec->first_key != 0 && !spec->is(kv::kCommitStep)) return true;
    return stops_writes && spec != nullptr && spec->is(kv::kWrite) && !spec->is(kv::kInternal) && spec->first_key != 0;
  });
}

void KvModel::change_barrier(std::string_view word) {
  const kv::BarrierChange change = *kv::decode_word<kv::BarrierChange>(word);
  if (change.duration_ms == 0)
    barriers_.erase(change.id);
  else
    barriers_.try_emplace(change.id, times_.back() + static_cast<int64_t>(change.duration_ms), change.stops_writes);
}

void KvModel::unlock_shard(std::string_view word, size_t position, const Times& times) {
  const kv::Unlock unlock = *kv::decode_word<kv::Unlock>(word);
  if (!shard_lock_ || shard_lock_->transaction != unlock.transaction || unlock.shards.locks.empty()) return;
  const auto& [slots, lock_id] = unlock.shards.locks.front();
  if (slots != shard_.slots || (lock_id != 0 && lock_id != shard_lock_->lock_id)) return;
  shard_lock_.reset();
  for (const kv::ShardCommand& command : unlock.shards.commands)
    if (command.words[0] == "flushdb") execute({"FLUSHDB"}, command.database, position, times);
}

KvModel::Session* KvModel::use_session(uint64_t id) {
  forget_idle_sessions();
  const auto found = sessions_.find(id);
  if (found == sessions_.end()) return shard_.slots.empty() || id <= forgotten_ ? nullptr : &add_session(id);
  found->second.used_ms = times_.back();
  return &found->second;
}

KvModel::Session& KvModel::add_session(uint64_t id) {
  if (sessions_.size() >= max_sessions)
    forget_session(std::ranges::min_element(sessions_, {}, [](const auto& one) { return one.second.used_ms; }));
  return sessions_[id] = {.used_ms = times_.back()};
}

void KvModel::forget_idle_sessions() {
  for (auto next = sessions_.begin(); next != sessions_.end();) {
    const auto one = next++;
    if (times_.back() - one->second.used_ms >= 3'600'000) forget_session(one);
  }
}

types::Expected KvModel::manage_sessions(const Command& args, size_t position, WorldTime applied) {
  forget_idle_sessions();
  if (args[0] == "mneme.touch") {
    if (const uint64_t id = Reader(args[1]).u64(); !use_session(id)) denied_.try_emplace(id, applied);
    return {};
  }
  if (args.size() < 3) {  // SESSION OPEN, or mneme.open for a restricted user
    const uint64_t id = (uint64_t{has_lock_escalation_} << 52) + (last_.value << 20) +
                        (args[0] == "SESSION" ? position : Reader(args[1]).u64());
    add_session(id);
    return id;
  }
  const auto closed = sessions_.find(std::strtoull(std::string(args[2]).c_str(), nullptr, 10));
  if (closed == sessions_.end()) return 0;
  forget_session(closed);
  return 1;
}

void KvModel::forget_session(std::map<uint64_t, Session>::iterator session) {
  forgotten_ = std::max(forgotten_, session->first);
  sessions_.erase(session);
}

void KvModel::evict(uint8_t database, const std::string& key) {
  if (Version version = version_at(key, last_); version.values.erase(database) > 0) put(key, std::move(version));
}

void KvModel::skip(LogIndex index, raft::EntryKind kind) {
  times_.push_back(times_.back());
  last_ = index;
  if (kind == raft::EntryKind::kConfig && shard_.begun()) shard_.epoch = shard_.epoch.next();
}

bool KvModel::is_stale(kv::BatchReader reader) const {
  const bool is_old = reader.header().epoch < shard_.slots_epoch;
  if (!is_old && seal_.attempt == 0) return false;
  kv::CommandMeta meta;
  std::vector<std::string_view> args;
  while (reader.next(meta, args))
    if (!args[0].starts_with("mneme.") || seal_.stops(args)) return true;
  return false;
}

bool KvModel::owns(const std::vector<std::string_view>& args) const {
  if (args.size() < 2 || args[0] == "SESSION" || args[0].starts_with("mneme.")) return true;
  return shard_.slots.contains(shard_.rules.slot_of(routing_key(args)));
}

void KvModel::split(GroupId id, const kv::ShardState& state) {
  KvModel& child = children_.emplace_back(id, KvModel()).second;
  child.shard_ = state;
  child.times_ = {times_.back(), times_.back()};
  child.last_ = LogIndex(1);
  child.wall_ahead_ = wall_ahead_;
  child.forgotten_ = forgotten_;
  child.sessions_ = sessions_;
  child.barriers_ = barriers_;
  child.last_flush_ = last_flush_;
  child.shard_lock_ = shard_lock_;
  for (const auto& [key, versions] : keys_)
    if (child.shard_.slots.contains(shard_.rules.slot_of(key))) child.put(key, versions.back());
}

void KvModel::note_deadlines(const Command& take, uint8_t database) {
  constexpr size_t kFirstField = 6;
  if (take.size() < 4 || !is_followed(take[3])) return;
  const std::pair<std::string, int64_t> name(take[3], database);
  if (take[2] == "d" || take[2] == "f") copied_.erase(name);
  if (take[2] != "f" && take[2] != "m" && take[2] != "u") return;
  types::Stored& copy = copied_[name];
  if (const int64_t ms = std::stoll(std::string(take[5])); ms != 0) copy.deadline = types::Moment{{ms, ms}};
  if (!kv::is_timed(static_cast<kv::Kind>(std::stoi(std::string(take[4]))))) return;
  for (size_t at = kFirstField; at + 1 < take.size(); at += 2)
    if (const int64_t ms = kv::TimedValue::decode(take[at + 1]).deadline_ms; ms != 0)
      copy.field_deadlines[std::string(take[at])] = {{ms, ms}};
}

// What has a deadline and was not copied with one counts as expired, and lifetimes.h judges that.
void KvModel::take_over(const KvModel& old, WorldTime now) {
  constexpr types::Moment kPast{{1, 1}};
  forgotten_ = std::max({forgotten_, old.forgotten_, old.sessions_.empty() ? 0 : old.sessions_.rbegin()->first});
  last_flush_ = std::max(last_flush_, old.last_flush_);
  for (const auto& [key, versions] : old.keys_) {
    if (!old.owns({"GET", key}) || !owns({"GET", key})) continue;
    Version version = versions.back();
    for (auto& [database, stored] : version.values) {
      const types::Stored& copy = copied_[{key, database}];
      if (stored.deadline) stored.deadline = copy.deadline.value_or(kPast);
      for (auto& [field, deadline] : stored.field_deadlines)
        deadline = copy.field_deadlines.contains(field) ? copy.field_deadlines.at(field) : kPast;
    }
    if (version.expiry() != 0 && version.expiry() <= times_.back()) expired_.push_back({key, version.life, now});
    put(key, std::move(version));
  }
}

types::Expected KvModel::execute(const Command& args, uint8_t database, size_t position, const Times& times) {
  const std::string_view name = args[0];
  if (name == "SESSION" || name == "mneme.touch" || name == "mneme.open")
    return manage_sessions(args, position, times.applied);
  if (name == "mneme.barrier") change_barrier(args[1]);
  if (name == "mneme.return") unlock_shard(args[1], position, times);
  if (name == "mneme.take" && seal_.admits(args)) note_deadlines(args, database);
  if (name == "mneme.settle" && seal_.admits(args))
    for (const KvModel* old : std::exchange(replaced, {})) take_over(*old, times.applied);
  seal_.apply(args, shard_.begun());
  if (name == "mneme.apply") {
    const kv::OrderedCommand command = *kv::decode_word<kv::OrderedCommand>(args[2]);
    const uint64_t number = std::stoull(std::string(args[1]));
    if (command.words[0] == "FLUSHDB" && number > last_flush_ && !is_barred({command.words}, times)) {
      last_flush_ = number;
      execute(command.words, command.database, position, times);
    }
  } else if (name.starts_with("mneme.")) {
    if (const auto child = change_shard(shard_, args)) split(kv::SplitRequest::decode(args[1])->child, *child);
  } else if (name == "FLUSHDB" &&
             (args.size() == 1 || (args.size() == 2 && (args[1] == "SYNC" || args[1] == "ASYNC")))) {
    for (auto& [key, versions] : keys_)
      if (versions.back().values.contains(database)) {
        put(key, versions.back());
        versions.back().values.erase(database);
      }
  } else if (args.size() > 1 && (database == 0 ? is_followed : is_shared_key)(first_key(args))) {
    return execute_on_keys({args.begin(), args.end()}, database, position, times);
  }
  return types::Expected::error("the model does not follow the key");
}

types::State KvModel::state_for(const types::Words& command, uint8_t database, LogIndex at) const {
  const int64_t ms = times_[at.value];
  types::State state{.clock = {.now = {{ms, ms}}}, .selected = database};
  for (const std::string& key : command)
    for (const auto& [number, stored] : version_at(key, at).values)
      if (types::Stored now = stored; now.expire(ms)) state.databases[number][key] = std::move(now);
  return state;
}

std::optional<Lifetime> KvModel::begin_lifetime(types::Words& command, WorldTime called, WorldTime applied) const {
  if (is_shared_key(command[1]) || (command[0] != "PEXPIRE" && (command[0] != "SET" || command.size() != 5))) return {};
  const int64_t ms = std::stoll(command.back());
  if (command[command.size() - 2] != "PXAT") return Lifetime{.ttl_ms = ms, .begins = called, .begun = applied};
  const int64_t left = ms - wall_ahead_ - times_.back();
  command[3] = "PX";
  command[4] = std::to_string(left > 0 ? left : -1);
  return Lifetime{.ttl_ms = ms - kEpochMs - called / kMillisecond, .begins = called, .begun = called, .by_wall = true};
}

types::Expected KvModel::execute_on_keys(types::Words command, uint8_t database, size_t position, const Times& times) {
  if (!types::rows_by_name().contains(command[0])) return types::Expected::error(kUnknownCommand);
  const Lifetime life = lifetime(last_, command[1]);
  const WorldTime called = position < times.called.size() ? times.called[position] : 0;
  if (life.ttl_ms != 0 && called != 0) found_.push_back({command[1], life, called});
  const std::optional<Lifetime> begun = begin_lifetime(command, called, times.applied);
  types::State state = state_for(command, database, last_);
  state.has_old_replies = is_old_entry_;
  types::Expected reply = types::execute(state, command);
  for (const std::string& key : command) {
    if (!is_followed(key)) continue;
    Version next{.life = begun.value_or(life)};
    for (auto& [number, keys] : state.databases)
      if (const auto found = keys.find(key); found != keys.end() && found->second.expire(times_.back()))
        next.values[number] = found->second;
    if (begun || next.values != version_at(key, last_).values) put(key, std::move(next));
  }
  return reply;
}

types::Expected KvModel::read(LogIndex at, uint8_t database, const Words& args, uint32_t cluster_version) const {
  if (!types::rows_by_name().contains(args[0])) return types::Expected::error(kUnknownCommand);
  types::State state = state_for(args, database, at);
  state.clock.now.ms.max_value += types::kLargestClockErrorMs;  // a read sees its replica's estimate of log time
  state.has_old_replies = cluster_version < 4;
  return types::execute(state, args);
}

}  // namespace mneme::sim
