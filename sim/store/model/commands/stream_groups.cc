// The model of consumer groups. Transcripts have the estimates entries-read and lag, and exact times.
#include <algorithm>

#include "sim/store/model/commands/streams.h"

namespace mneme::sim::types {

namespace {

using Deliveries = std::map<Stream::Id, Stream::Delivery>;

// `at`: of the key. Null: the key or the group is missing.
Stream::Group* find_group(Call& c, size_t at, const std::string& name) {
  auto* stream = c.find<Stream>(at);
  return stream != nullptr && stream->groups.contains(name) ? &stream->groups[name] : nullptr;
}

Expected no_group() { return Expected::error("NOGROUP "); }

Deliveries owned_by(const Stream::Group& group, const std::string& consumer) {
  Deliveries owned = group.pending;
  std::erase_if(owned, [&](const auto& one) { return one.second.consumer != consumer; });
  return owned;
}

Expected manage_group(Call& c) {
  if (c.stored(2) == nullptr && !c.has("MKSTREAM"))
    return Expected::error("ERR The XGROUP subcommand requires the key");
  auto& stream = c.open<Stream>(2);
  if (c[1] == "DESTROY") return stream.groups.erase(c[3]);
  if (c[1] == "CREATE" && !stream.groups.try_emplace(c[3]).second) return Expected::error("BUSYGROUP ");
  Stream::Group* group = find_group(c, 2, c[3]);
  if (group == nullptr) return no_group();
  if (c[1] == "CREATECONSUMER") return group->consumers.insert(c[4]).second;
  if (c[1] == "DELCONSUMER") {
    group->consumers.erase(c[4]);
    return std::erase_if(group->pending, [&](const auto& one) { return one.second.consumer == c[4]; });
  }
  group->last_delivered = c[4] == "$" ? stream.last : id_of(c[4]);
  return Expected::status();
}

Array deliver_new(const Call& c, const Stream& stream, Stream::Group& group) {
  Array entries;
  for (const auto& [id, fields] : stream.entries) {
    if (id <= group.last_delivered || std::ssize(entries) == c.bound("COUNT")) continue;
    entries.push_back(entry_reply(stream, id));
    group.last_delivered = id;
    if (!c.has("NOACK")) group.pending[id] = {c[3]};
  }
  return entries;
}

Array deliver_again(const Call& c, const Stream& stream, Stream::Group& group, Stream::Id after) {
  Array entries;
  for (auto& [id, delivery] : group.pending) {
    if (id <= after || delivery.consumer != c[3] || std::ssize(entries) == c.bound("COUNT")) continue;
    entries.push_back(entry_reply(stream, id));
    if (stream.entries.contains(id)) delivery = {c[3], delivery.count + 1};
  }
  return entries;
}

Expected read_as_group(Call& c) {
  const size_t first = c.after("STREAMS"), streams = (c.size() - first) / 2;
  for (size_t at = first; at < first + streams; ++at)
    if (find_group(c, at, c[2]) == nullptr) return no_group();
  Array reply;
  for (size_t at = first; at < first + streams; ++at) {
    auto& stream = c.open<Stream>(at);
    Stream::Group& group = stream.groups[c[2]];
    const std::string& after = c[at + streams];
    const Array entries = after == ">" ? deliver_new(c, stream, group) : deliver_again(c, stream, group, id_of(after));
    if (after == ">" && entries.empty()) continue;
    group.consumers.insert(c[3]);
    reply.emplace_back(Array{c[at], entries});
  }
  return reply.empty() ? Expected() : reply;
}

Expected acknowledge(Call& c) {
  size_t count = 0;
  if (Stream::Group* group = find_group(c, 1, c[2]))
    for (const std::string& id : c.from(3)) count += group->pending.erase(id_of(id));
  return count;
}

struct Claims {
  void consider(Call& c, Stream::Group& group, Stream::Id id) {
    const auto& stream = c.open<Stream>(1);
    if (!stream.entries.contains(id)) {
      if (group.pending.erase(id) != 0) deleted.emplace_back(id_text(id));
      return;
    }
    if (group.pending.contains(id) ? group.pending[id].idle_ms < c.number(4) : !c.has("FORCE")) return;
    Stream::Delivery& delivery = group.pending[id];
    const int64_t idle_ms = c.option("IDLE", 0);
    delivery = {c[3], c.option("RETRYCOUNT", delivery.count + (c.has("JUSTID") ? 0 : 1)),
                std::abs(idle_ms) == INT64_MAX ? 0 : idle_ms};
    group.consumers.insert(c[3]);
    claimed.push_back(c.has("JUSTID") ? id_text(id) : entry_reply(stream, id));
  }

  Array claimed;
  Array deleted;
};

Expected claim_by_id(Call& c) {
  Stream::Group* group = find_group(c, 1, c[2]);
  if (group == nullptr) return no_group();
  Claims claims;
  for (size_t at = 5; at < c.size() && c[at][0] <= '9'; ++at) claims.consider(c, *group, id_of(c[at]));
  if (c.has("LASTID")) group->last_delivered = std::max(group->last_delivered, id_of(c[c.after("LASTID")]));
  return claims.claimed;
}

Expected claim_by_scan(Call& c) {
  Stream::Group* group = find_group(c, 1, c[2]);
  if (group == nullptr) return no_group();
  const size_t count = c.option("COUNT", 100);
  size_t attempts = 0;
  Claims claims;
  for (const auto& [id, delivery] : Deliveries(group->pending)) {
    if (!is_id_between(id, c[5], "+")) continue;
    if (++attempts > 10 * count || claims.claimed.size() + claims.deleted.size() == count)
      return Array{id_text(id), claims.claimed, claims.deleted};
    claims.consider(c, *group, id);
  }
  return Array{"0-0", claims.claimed, claims.deleted};
}

Expected count_pending(Call& c) {
  const Stream::Group* group = find_group(c, 1, c[2]);
  if (group == nullptr) return no_group();
  const Deliveries& all = group->pending;
  if (all.empty()) return Array{0, {}, {}, {}};
  Array owners;
  for (const std::string& consumer : group->consumers)
    if (const size_t owned = owned_by(*group, consumer).size())
      owners.emplace_back(Array{consumer, std::to_string(owned)});
  return Array{all.size(), id_text(all.begin()->first), id_text(all.rbegin()->first), owners};
}

Expected list_pending(Call& c) {
  if (c.size() == 3) return count_pending(c);
  const Stream::Group* group = find_group(c, 1, c[2]);
  if (group == nullptr) return no_group();
  const size_t at = c.has("IDLE") ? 5 : 3;
  Array reply;
  for (const auto& [id, one] : c.size() > at + 3 ? owned_by(*group, c[at + 3]) : group->pending)
    if (is_id_between(id, c[at], c[at + 1]) && one.idle_ms >= c.option("IDLE", 0) &&
        std::ssize(reply) < c.number(at + 2))
      reply.emplace_back(Array{id_text(id), one.consumer, Expected(one.idle_ms, kTimeToleranceMs), one.count});
  return reply;
}

void add_progress(Array& map, const Stream::Group& group) {
  add_pair(map, "last-delivered-id", id_text(group.last_delivered));
  add_pair(map, "entries-read", Expected::anything());
  add_pair(map, "lag", Expected::anything());
}

void add_deliveries(Array& map, const Deliveries& all, int64_t count, bool with_consumers) {
  Array listed;
  for (const auto& [id, delivery] : all) {
    if (std::ssize(listed) == count) break;
    Array one{id_text(id), delivery.consumer, Expected::anything(), delivery.count};
    if (!with_consumers) one.erase(one.begin() + 1);
    listed.emplace_back(std::move(one));
  }
  add_pair(map, "pel-count", all.size());
  add_pair(map, "pending", std::move(listed));
}

}  // namespace

Expected describe_groups(Call& c) {
  if (c.stored(2) == nullptr) return Expected::error("ERR no such key");
  Array reply;
  for (const auto& [name, group] : c.open<Stream>(2).groups) {
    Array map{"name", name, "consumers", group.consumers.size(), "pending", group.pending.size()};
    add_progress(map, group);
    reply.emplace_back(std::move(map));
  }
  return reply;
}

Expected describe_consumers(Call& c) {
  if (c.stored(2) == nullptr) return Expected::error("ERR no such key");
  const Stream::Group* group = find_group(c, 2, c[3]);
  if (group == nullptr) return no_group();
  Array reply;
  for (const std::string& name : group->consumers)
    reply.emplace_back(
        Array{"name", name, "pending", owned_by(*group, name).size(), "idle", Expected(0, kTimeToleranceMs)});
  return reply;
}

Array groups_in_full(const Stream& stream, int64_t count) {
  Array groups;
  for (const auto& [name, group] : stream.groups) {
    Array consumers;
    for (const std::string& consumer : group.consumers) {
      Array map{"name", consumer, "seen-time", Expected::anything()};
      add_deliveries(map, owned_by(group, consumer), count, false);
      consumers.emplace_back(std::move(map));
    }
    Array map{"name", name};
    add_progress(map, group);
    add_deliveries(map, group.pending, count, true);
    add_pair(map, "consumers", std::move(consumers));
    groups.emplace_back(std::move(map));
  }
  return groups;
}

Rows stream_group_rows() {
  static constexpr Row kRows[] = {
      {kReads, 2, "XINFO GROUPS <key>", describe_stream},
      {kReads, 2, "XINFO CONSUMERS <key> <group>", describe_stream},
      {kReads, 2, "XPENDING <key> <group>", list_pending},
      {kReads, 5, "XPENDING <key> <group> [IDLE <least idle>] <from id> <to id> <count> [<consumer>]", list_pending},
      {kWrites, 6, "XGROUP CREATE <key> <group> (0|$|<id>) [MKSTREAM]", manage_group},
      {kWrites, 3, "XGROUP (CREATE|DEL)CONSUMER <key> <group> <consumer>", manage_group},
      {kWrites, 2, "XGROUP SETID <key> <group> (0|$|<id>)", manage_group},
      {kWrites, 1, "XGROUP DESTROY <key> <group>", manage_group},
      {kWrites, 12,
       "XREADGROUP GROUP <group> <consumer> [COUNT <count>] (|||NOACK) STREAMS (<key>|<key>|<key> <key> (>|0)) "
       "(>|>|>|0|<id>)",
       read_as_group},
      {kWrites, 3, "XACK <key> <group> {<id>}", acknowledge},
      {kWrites, 7,
       "XCLAIM <key> <group> <consumer> <least idle> {<id>} [IDLE (<1..2>00000000000|<huge>)|TIME <huge>] [RETRYCOUNT "
       "<0..3>] [FORCE] [JUSTID] [LASTID <id>]",
       claim_by_id},
      {kWrites, 5, "XAUTOCLAIM <key> <group> <consumer> <least idle> <from id> [COUNT <1..2>] [JUSTID]", claim_by_scan},
  };
  return kRows;
}

}  // namespace mneme::sim::types
