#include "sim/store/model/log_model.h"

#include <algorithm>
#include <charconv>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/kv/internal.h"
#include "core/protocol/reply.h"

namespace mneme::sim {

namespace {

std::string integer(int64_t n) {
  std::string out;
  protocol::put_integer(out, n);
  return out;
}

std::string bulk_or_null(const std::optional<std::string>& value) {
  std::string out;
  if (value)
    protocol::put_bulk(out, *value);
  else
    protocol::put_null(out);
  return out;
}

std::optional<int64_t> number(std::string_view text) {
  int64_t n = 0;
  auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), n);
  if (text.empty() || error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  if (std::to_string(n) != text) return std::nullopt;  // "007", "-0"
  return n;
}

bool is_planned_key(std::string_view key) {
  return key.starts_with('k') && key.find_first_not_of("0123456789", 1) == std::string_view::npos;
}

}  // namespace

std::optional<KvModel::Value> KvModel::get(std::string_view key, LogIndex at) const {
  auto found = keys_.find(key);
  if (found == keys_.end()) return std::nullopt;
  const auto& versions = found->second;
  auto after =
      std::upper_bound(versions.begin(), versions.end(), at, [](LogIndex i, const Version& v) { return i < v.index; });
  if (after == versions.begin()) return std::nullopt;
  const Version& version = *std::prev(after);
  if (!version.value) return std::nullopt;
  if (version.expire_at_ms != 0 && version.expire_at_ms <= times_[at.value]) return std::nullopt;
  return Value{*version.value, version.expire_at_ms, version.life};
}

void KvModel::put(std::string_view key, std::optional<std::string> value, int64_t expire_at_ms, Lifetime life) {
  keys_[std::string(key)].push_back({last_, std::move(value), expire_at_ms, life});
  if (expire_at_ms != 0) deadlines_.emplace(expire_at_ms, key);
}

void KvModel::pass_deadlines(WorldTime applied) {
  while (!deadlines_.empty() && deadlines_.begin()->first <= times_.back()) {
    const auto [deadline, key] = *deadlines_.begin();
    deadlines_.erase(deadlines_.begin());
    const Version& version = keys_[key].back();
    if (version.value && version.expire_at_ms == deadline) expired_.push_back({key, version.life, applied});
  }
}

void KvModel::follow_wall_clock(int64_t wall_ms) {
  const int64_t ahead = wall_ms - times_.back();
  if (wall_ms > 0 && (ahead < wall_ahead_ - 250 || ahead > wall_ahead_ + 250)) wall_ahead_ = ahead;
}

Lifetime KvModel::lifetime(LogIndex at, std::string_view key) const {
  const auto value = get(key, at);
  return value ? value->life : Lifetime();
}

const std::vector<KvModel::Answer>& KvModel::apply(LogIndex index, std::string_view payload, const Times& times) {
  CHECK(index == last_.next());
  answers_.clear();
  expired_.clear();
  found_.clear();
  auto reader = kv::BatchReader::open(payload);
  CHECK(reader.has_value());
  last_ = index;
  times_.push_back(std::max(times_.back(), reader->header().log_time_ms));
  pass_deadlines(times.applied);
  follow_wall_clock(reader->header().wall_time_ms);
  if (is_stale(*reader)) return answers_;
  kv::CommandMeta meta;
  std::vector<Command> unit(1);
  std::vector<uint8_t> databases;
  while (reader->next(meta, unit.back())) {
    databases.push_back(meta.database);
    if ((meta.flags & kv::kInTransaction) && !(meta.flags & kv::kLastOfTransaction)) {
      unit.emplace_back();
      continue;
    }
    apply_unit(unit, databases, meta, times);
    databases.clear();
    unit.assign(1, {});
  }
  return answers_;
}

void KvModel::apply_unit(const std::vector<Command>& commands, const std::vector<uint8_t>& databases,
                         const kv::CommandMeta& meta, const Times& times) {
  auto refuse = [&](const char* why) { answers_.insert(answers_.end(), commands.size(), {why, false}); };
  const bool spread = std::any_of(commands.begin(), commands.end(), [&](const Command& command) {
    return command.size() > 1 && commands[0].size() > 1 && slot_of(command[1]) != slot_of(commands[0][1]);
  });
  const bool crosses = spread && slots_.size() < kSlots;
  if (!owns(commands[0])) return refuse("-CLUSTERDOWN Hash slot not served\r\n");
  if (crosses && !meta.session) return refuse("-CROSSSLOT\r\n");
  Session* session = meta.session ? use_session(meta.session.value) : nullptr;
  if (session) session->acknowledged = std::max(session->acknowledged, meta.ack);
  // The client has acknowledged this number, so it is refused even if its command arrives for the first time.
  if (meta.session && (!session || meta.sequence <= session->acknowledged)) return refuse("-EXPIRED\r\n");
  if (session)
    if (auto known = session->replies.find(meta.sequence); known != session->replies.end()) {
      for (const std::string& reply : known->second) answers_.push_back({reply, false});
      return;
    }
  if (crosses) return refuse("-CROSSSLOT\r\n");
  std::vector<std::string> replies;
  for (size_t i = 0; i < commands.size(); ++i) {
    replies.push_back(execute(commands[i], databases[i], answers_.size(), times));
    answers_.push_back({replies.back(), true});
  }
  if (session) session->replies[meta.sequence] = std::move(replies);
}

KvModel::Session* KvModel::use_session(uint64_t id) {
  forget_idle_sessions();
  const auto found = sessions_.find(id);
  if (found == sessions_.end()) return slots_.empty() || id <= forgotten_ ? nullptr : &add_session(id);
  found->second.used_ms = times_.back();
  return &found->second;
}

KvModel::Session& KvModel::add_session(uint64_t id) {
  if (sessions_.size() >= max_sessions_)
    forget_session(std::ranges::min_element(sessions_, {}, [](const auto& one) { return one.second.used_ms; }));
  Session& added = sessions_[id];
  added.used_ms = times_.back();
  return added;
}

void KvModel::forget_idle_sessions() {
  for (auto next = sessions_.begin(); next != sessions_.end();) {
    const auto one = next++;
    if (times_.back() - one->second.used_ms >= 3'600'000) forget_session(one);
  }
}

std::string KvModel::manage_sessions(const Command& args, size_t position, WorldTime applied) {
  forget_idle_sessions();
  if (args[0] == "mneme.touch") {
    if (const uint64_t id = Reader(args[1]).u64(); !use_session(id)) denied_.try_emplace(id, applied);
    return {};
  }
  if (args.size() < 3) {  // OPEN
    const uint64_t id = (last_.value << 20) + position;
    add_session(id);
    return integer(static_cast<int64_t>(id));
  }
  const auto closed = sessions_.find(static_cast<uint64_t>(number(args[2]).value_or(0)));
  if (closed == sessions_.end()) return integer(0);
  forget_session(closed);
  return integer(1);
}

bool KvModel::has_denied_session(SessionId id, WorldTime time) const {
  const auto denied = denied_.find(id.value);
  return denied != denied_.end() && denied->second <= time;
}

void KvModel::forget_session(std::map<uint64_t, Session>::iterator session) {
  forgotten_ = std::max(forgotten_, session->first);
  sessions_.erase(session);
}

void KvModel::configure(LogIndex index) {
  skip(index);
  if (epoch_ != 0) ++epoch_;
}

std::vector<std::pair<GroupId, KvModel>> KvModel::take_children() { return std::exchange(children_, {}); }

bool KvModel::is_stale(kv::BatchReader reader) const {
  if (epoch_ == 0 || reader.header().epoch.value >= slots_epoch_) return false;
  kv::CommandMeta meta;
  std::vector<std::string_view> args;
  while (reader.next(meta, args))
    if (!args[0].starts_with("mneme.")) return true;
  return false;
}

bool KvModel::owns(const std::vector<std::string_view>& args) const {
  if (args.size() < 2 || args[0] == "SESSION" || args[0].starts_with("mneme.")) return true;
  return slots_.contains(slot_of(args[1]));
}

KvModel KvModel::child_of(std::string_view bytes) {
  const auto request = kv::SplitRequest::decode(bytes);
  KvModel child;
  child.slots_ = slots_.split_at(request->at);
  child.epoch_ = child.slots_epoch_ = epoch_ = slots_epoch_ = epoch_ + 1;
  child.times_ = {times_.back(), times_.back()};
  child.last_ = LogIndex(1);
  child.wall_ahead_ = wall_ahead_;
  child.forgotten_ = forgotten_;
  child.sessions_ = sessions_;
  child.collections_ = collections_.child();
  for (const auto& [key, versions] : keys_) {
    if (!child.slots_.contains(slot_of(key)) || !versions.back().value) continue;
    const Version& last = versions.back();
    child.put(key, last.value, last.expire_at_ms, last.life);
  }
  return child;
}

// The reply is empty, because nodes propose these commands themselves and no client's reply is judged by it.
std::string KvModel::change_shard(const std::vector<std::string_view>& args) {
  auto number_of = [](std::string_view bytes) { return Reader(bytes).u64(); };
  if (args[0] == "mneme.begin" && epoch_ == 0) {
    Reader slots(args[2]);
    slots_ = *shard::SlotSet::decode(slots);
    epoch_ = slots_epoch_ = number_of(args[1]);
  } else if (args[0] == "mneme.raise" && number_of(args[1]) == epoch_) {
    ++epoch_;
  } else if (args[0] == "mneme.divide") {
    const auto request = kv::SplitRequest::decode(args[1]);
    if (request->epoch.value == epoch_) {
      KvModel child = child_of(args[1]);
      children_.emplace_back(request->child, std::move(child));
    }
  }
  return {};
}

std::string KvModel::execute(const Command& args, uint8_t database, size_t position, const Times& times) {
  const std::string_view name = args[0];
  if (name == "SESSION" || name == "mneme.touch") return manage_sessions(args, position, times.applied);
  if (name.starts_with("mneme.")) return change_shard(args);
  if (name == "FLUSHDB" && (args.size() == 1 || (args.size() == 2 && (args[1] == "SYNC" || args[1] == "ASYNC"))))
    collections_.flush(last_, database);
  if (args.size() < 2) return kOtherKey;
  if (args[1].starts_with(CollectionModel::kPrefix))
    return collections_.execute(last_, database, args).value_or(kUnknownCommand);
  return database == 0 && is_planned_key(args[1]) ? execute_on_string(args, position, times) : kOtherKey;
}

std::string KvModel::execute_on_string(const Command& args, size_t position, const Times& times) {
  const std::string_view name = args[0];
  const std::string_view key = args[1];
  const auto now = get(key, last_);
  const std::optional<std::string> held = now ? std::optional(now->bytes) : std::nullopt;
  const int64_t expiry = now ? now->expire_at_ms : 0;
  const Lifetime life = now ? now->life : Lifetime();
  const WorldTime called = position < times.called.size() ? times.called[position] : 0;
  if (life.ttl_ms != 0 && called != 0) found_.push_back({std::string(key), life, called});
  auto living = [&](int64_t ttl_ms) { return Lifetime{.ttl_ms = ttl_ms, .begins = called, .begun = times.applied}; };
  if (name == "GET") return bulk_or_null(held);
  if (name == "SET") {
    if (args.size() == 5 && args[3] == "PXAT") {
      const int64_t expiry_ms = *number(args[4]) - wall_ahead_;
      Lifetime until{.ttl_ms = *number(args[4]) - kEpochMs - called / kMillisecond,
                     .begins = called,
                     .begun = called,
                     .by_wall = true};
      if (expiry_ms > times_.back())
        put(key, std::string(args[2]), expiry_ms, until);
      else
        put(key, std::nullopt);
    } else if (args.size() == 5)
      put(key, std::string(args[2]), times_.back() + *number(args[4]), living(*number(args[4])));
    else
      put(key, std::string(args[2]));
    return "+OK\r\n";
  }
  if (name == "DEL") {
    if (held) put(key, std::nullopt);
    return integer(held ? 1 : 0);
  }
  if (name == "CAS") {
    const bool swapped = held && *held == args[2];
    if (swapped) put(key, std::string(args[3]), expiry, life);
    return integer(swapped ? 1 : 0);
  }
  if (name == "SETNX") {
    if (!held) put(key, std::string(args[2]));
    return integer(held ? 0 : 1);
  }
  if (name == "GETSET") {
    put(key, std::string(args[2]));
    return bulk_or_null(held);
  }
  if (name == "APPEND") {
    std::string longer = held.value_or("") + std::string(args[2]);
    const auto size = static_cast<int64_t>(longer.size());
    put(key, std::move(longer), expiry, life);
    return integer(size);
  }
  if (name == "INCRBY") {
    auto old = held ? number(*held) : std::optional<int64_t>(0);
    if (!old) return "-ERR value is not an integer or out of range\r\n";
    int64_t sum = *old + *number(args[2]);
    put(key, std::to_string(sum), expiry, life);
    return integer(sum);
  }
  if (name == "PEXPIRE") {
    if (!held) return integer(0);
    put(key, held, times_.back() + *number(args[2]), living(*number(args[2])));
    return integer(1);
  }
  return kUnknownCommand;
}

std::string KvModel::read(LogIndex at, uint8_t database, const std::vector<std::string>& args) const {
  if (args[1].starts_with(CollectionModel::kPrefix))
    return collections_.read(at, database, Command(args.begin(), args.end())).value_or(kUnknownCommand);
  if (args[0] != "GET") return kUnknownCommand;
  const auto value = get(args[1], at);
  return bulk_or_null(value ? std::optional(value->bytes) : std::nullopt);
}

}  // namespace mneme::sim
