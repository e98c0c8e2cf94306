// The model of streams and their consumer groups. It leaves generated ids, the estimates entries-read and lag, and
// exact times to the named scripts.
#include <algorithm>

#include "sim/store/model/commands/call.h"

namespace mneme::sim::types {

namespace {

// Also reads "-" and "+", and skips a "(". An id without a sequence number gets `sequence`.
Stream::Id id_of(const std::string& text, uint64_t sequence = 0) {
  if (text == "-") return {0, 0};
  if (text == "+") return {UINT64_MAX, UINT64_MAX};
  if (text.contains('-') && !text.ends_with('*')) sequence = std::stoull(text.substr(text.find('-') + 1));
  return {std::stoull(text.substr(text[0] == '(' ? 1 : 0)), sequence};
}

std::string id_text(Stream::Id id) { return std::to_string(id.first) + "-" + std::to_string(id.second); }

bool is_id_between(Stream::Id id, const std::string& first, const std::string& last) {
  const Stream::Id low = id_of(first), high = id_of(last, UINT64_MAX);
  return (first[0] == '(' ? id > low : id >= low) && (last[0] == '(' ? id < high : id <= high);
}

// The id with the fields of its entry, or with null.
Expected entry_reply(const Stream& stream, Stream::Id id) {
  return Array{id_text(id), stream.entries.contains(id) ? array_of(stream.entries.at(id)) : Expected()};
}

Array entries_between(const Stream* stream, const std::string& first, const std::string& last, int64_t count,
                      bool descending = false) {
  if (stream == nullptr) return {};
  std::vector<Stream::Id> ids;
  for (const auto& [id, fields] : stream->entries)
    if (is_id_between(id, first, last)) ids.push_back(id);
  if (descending) std::ranges::reverse(ids);
  Array entries;
  for (const Stream::Id& id : ids)
    if (std::ssize(entries) < count) entries.push_back(entry_reply(*stream, id));
  return entries;
}

Expected trim_stream(Call& c) {
  auto* stream = c.find<Stream>(1);
  if (stream == nullptr) return 0;
  const size_t at = std::max({c.after("MAXLEN"), c.after("MINID"), c.after("="), c.after("~")});
  auto& entries = stream->entries;
  const size_t before = entries.size();
  // With ~, the store may stop early.
  int64_t max_removed = c.has("~") ? std::min(c.seen.integer, c.bound("LIMIT")) : INT64_MAX;
  for (; at != 0 && max_removed > 0 && !entries.empty(); --max_removed) {
    if (c.has("MAXLEN") ? std::ssize(entries) <= c.number(at) : entries.begin()->first >= id_of(c[at])) break;
    entries.erase(entries.begin());
  }
  if (entries.size() < before) c.notify(1, "xtrim");
  return before - entries.size();
}

Expected add_entry(Call& c) {
  if (c.has("NOMKSTREAM") && c.stored(1) == nullptr) return {};
  auto& stream = c.open<Stream>(1);
  const size_t fields = c.after("first") - 1;
  Stream::Id id = id_of(c[fields - 1]);
  if (c[fields - 1].ends_with('*') && id.first == stream.last.first) id.second = stream.last.second + 1;
  if (id <= stream.last) return Expected::error("ERR The ID specified in XADD is equal or smaller");
  for (const std::string& word : c.from(fields)) stream.entries[id].push_back(word);
  stream.last = id;
  ++stream.added;
  c.notify(1, "xadd");
  trim_stream(c);
  return id_text(id);
}

Expected delete_entries(Call& c) {
  auto* stream = c.find<Stream>(1);
  int64_t deleted = 0;
  for (const std::string& id : c.from(2)) {
    if (stream == nullptr || stream->entries.erase(id_of(id)) == 0) continue;
    stream->last_deleted = std::max(stream->last_deleted, id_of(id));
    ++deleted;
  }
  if (deleted > 0) c.notify(1, "xdel");
  return deleted;
}

Expected set_last_id(Call& c) {
  auto* stream = c.find<Stream>(1);
  if (stream == nullptr) return Expected::error("ERR no such key");
  if (stream->entries.upper_bound(id_of(c[2])) != stream->entries.end() ||
      (!c.state.has_old_replies && id_of(c[2]) < stream->last_deleted))
    return Expected::error("ERR The ID specified in XSETID is smaller");
  stream->last = id_of(c[2]);
  c.notify(1, "xsetid").changes_key = false;
  return Expected::status();
}

Expected stream_length(Call& c) { return c.find<Stream>(1) != nullptr ? c.open<Stream>(1).entries.size() : 0; }

Expected list_entries(Call& c) {
  const auto* stream = c.find<Stream>(1);
  if (stream != nullptr && c.option("COUNT", 1) == 0) return {};
  const bool descending = c.name_has("REV");
  return entries_between(stream, c[descending ? 3 : 2], c[descending ? 2 : 3], c.bound("COUNT"), descending);
}

Expected read_streams(Call& c) {
  const size_t first = c.after("STREAMS"), streams = (c.size() - first) / 2;
  Array reply;
  for (size_t at = first; at < first + streams; ++at) {
    const auto* stream = c.find<Stream>(at);
    if (c[at + streams] == "$") continue;
    const std::string first_id =
        c[at + streams] == "+" && stream != nullptr ? id_text(stream->last) : "(" + c[at + streams];
    const Array entries = entries_between(stream, first_id, "+", c.bound("COUNT"));
    if (!entries.empty()) reply.emplace_back(Array{c[at], entries});
  }
  return reply.empty() ? Expected() : reply;
}

// --- Consumer groups

using Deliveries = std::map<Stream::Id, Stream::Delivery>;

// `at` is the position of the key. Returns null if the key or the group is missing.
Stream::Group* find_group(Call& c, size_t at, const std::string& name) {
  auto* stream = c.find<Stream>(at);
  return stream != nullptr && stream->groups.contains(name) ? &stream->groups[name] : nullptr;
}

Expected no_group() { return Expected::error("NOGROUP "); }

// In Redis, only the entries of a stream count for WATCH.
void notify_of_group(Call& c, size_t at, const std::string& what) {
  c.notify(at, "xgroup-" + what).changes_key = false;
}

bool add_consumer(Call& c, size_t at, Stream::Group& group, const std::string& name) {
  const bool is_new = group.consumers.insert(name).second;
  if (is_new) notify_of_group(c, at, "createconsumer");
  return is_new;
}

Range idle_ms_of(const Call& c, const Stream::Delivery& delivery) {
  return (c.state.clock.now - delivery.at).widened(c.state.clock.wall_error_ms);
}

// Generated idle times are years apart.
bool is_idle_for(const Call& c, const Stream::Delivery& delivery, int64_t ms) {
  return ms == 0 || idle_ms_of(c, delivery).least >= ms;
}

Deliveries owned_by(const Stream::Group& group, const std::string& consumer) {
  Deliveries owned = group.pending;
  std::erase_if(owned, [&](const auto& one) { return one.second.consumer != consumer; });
  return owned;
}

Expected manage_group(Call& c) {
  if (c.stored(2) == nullptr && !c.has("MKSTREAM"))
    return Expected::error("ERR The XGROUP subcommand requires the key");
  auto& stream = c.open<Stream>(2);
  if (c[1] == "DESTROY" && stream.groups.contains(c[3])) notify_of_group(c, 2, "destroy");
  if (c[1] == "DESTROY") return stream.groups.erase(c[3]);
  if (c[1] == "CREATE" && !stream.groups.try_emplace(c[3]).second) return Expected::error("BUSYGROUP ");
  Stream::Group* group = find_group(c, 2, c[3]);
  if (group == nullptr) return no_group();
  if (c[1] == "CREATECONSUMER") return add_consumer(c, 2, *group, c[4]);
  if (c[1] == "DELCONSUMER") {
    if (group->consumers.erase(c[4]) > 0) notify_of_group(c, 2, "delconsumer");
    return std::erase_if(group->pending, [&](const auto& one) { return one.second.consumer == c[4]; });
  }
  group->last_delivered = c[4] == "$" ? stream.last : id_of(c[4]);
  notify_of_group(c, 2, c[1] == "CREATE" ? "create" : "setid");
  return Expected::status();
}

Array deliver_new(const Call& c, const Stream& stream, Stream::Group& group) {
  Array entries;
  for (const auto& [id, fields] : stream.entries) {
    if (id <= group.last_delivered || std::ssize(entries) == c.bound("COUNT")) continue;
    entries.push_back(entry_reply(stream, id));
    group.last_delivered = id;
    if (!c.has("NOACK")) group.pending[id] = {c[3], c.state.clock.now};
  }
  return entries;
}

Array deliver_again(const Call& c, const Stream& stream, Stream::Group& group, Stream::Id after) {
  Array entries;
  for (auto& [id, delivery] : group.pending) {
    if (id <= after || delivery.consumer != c[3] || std::ssize(entries) == c.bound("COUNT")) continue;
    entries.push_back(entry_reply(stream, id));
    if (stream.entries.contains(id)) delivery = {c[3], c.state.clock.now, delivery.count + 1};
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
    if (!c.state.has_old_replies) add_consumer(c, at, group, c[3]);
    if (after == ">" && entries.empty()) continue;
    add_consumer(c, at, group, c[3]);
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
    if (group.pending.contains(id) ? !is_idle_for(c, group.pending[id], c.number(4)) : !c.has("FORCE")) return;
    Stream::Delivery& delivery = group.pending[id];
    const int64_t idle_ms = c.option("IDLE", 0);
    delivery = {c[3], c.state.clock.now + (std::abs(idle_ms) == INT64_MAX ? 0 : -idle_ms),
                c.option("RETRYCOUNT", delivery.count + (c.has("JUSTID") ? 0 : 1))};
    add_consumer(c, 1, group, c[3]);
    claimed.push_back(c.has("JUSTID") ? id_text(id) : entry_reply(stream, id));
  }

  Array claimed;
  Array deleted;
};

Expected claim_by_id(Call& c) {
  Stream::Group* group = find_group(c, 1, c[2]);
  if (group == nullptr) return no_group();
  if (!c.state.has_old_replies) add_consumer(c, 1, *group, c[3]);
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
  if (!c.state.has_old_replies) add_consumer(c, 1, *group, c[3]);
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
    if (is_id_between(id, c[at], c[at + 1]) && is_idle_for(c, one, c.option("IDLE", 0)) &&
        std::ssize(reply) < c.number(at + 2))
      reply.emplace_back(Array{id_text(id), one.consumer, idle_ms_of(c, one), one.count});
  return reply;
}

// --- XINFO

Array concatenated(Array first, const Array& second) {
  first.insert(first.end(), second.begin(), second.end());
  return first;
}

Array progress_of(const Stream::Group& group) {
  return {"last-delivered-id", id_text(group.last_delivered), "entries-read", Expected::anything(), "lag",
          Expected::anything()};
}

Array first_deliveries(const Deliveries& all, int64_t count, bool with_consumers) {
  Array listed;
  for (const auto& [id, delivery] : all) {
    Array one{id_text(id), delivery.consumer, Expected::anything(), delivery.count};
    if (!with_consumers) one.erase(one.begin() + 1);
    if (std::ssize(listed) < count) listed.emplace_back(std::move(one));
  }
  return {"pel-count", all.size(), "pending", listed};
}

// A field that Redis 7.0 lacks.
Array newer_field(const Call& c, const char* name) {
  return c.state.has_old_replies ? Array() : Array{name, Expected::anything()};
}

Array groups_in_full(const Call& c, const Stream& stream, int64_t count) {
  Array groups;
  for (const auto& [name, group] : stream.groups) {
    Array consumers;
    for (const std::string& consumer : group.consumers)
      consumers.emplace_back(concatenated(
          concatenated({"name", consumer, "seen-time", Expected::anything()}, newer_field(c, "active-time")),
          first_deliveries(owned_by(group, consumer), count, false)));
    const Array rest = concatenated(first_deliveries(group.pending, count, true), {"consumers", consumers});
    groups.emplace_back(concatenated(concatenated({"name", name}, progress_of(group)), rest));
  }
  return groups;
}

Expected describe_entries(const Call& c, const Stream& stream) {
  const auto& entries = stream.entries;
  const Array head = concatenated(
      {"length", entries.size(), "radix-tree-keys", Expected::anything(), "radix-tree-nodes", Expected::anything()},
      {"last-generated-id", id_text(stream.last), "max-deleted-entry-id", id_text(stream.last_deleted), "entries-added",
       stream.added, "recorded-first-entry-id", entries.empty() ? "0-0" : id_text(entries.begin()->first)});
  const int64_t count = c.option("COUNT", -1) < 0 ? 10 : c.bound("COUNT");
  if (c.has("FULL"))
    return concatenated(
        head, {"entries", entries_between(&stream, "-", "+", count), "groups", groups_in_full(c, stream, count)});
  auto entry = [&](auto place) { return entries.empty() ? Expected() : entry_reply(stream, place->first); };
  return concatenated(head, {"groups", stream.groups.size(), "first-entry", entry(entries.begin()), "last-entry",
                             entry(entries.rbegin())});
}

Expected describe_stream(Call& c) {
  const auto* stream = c.find<Stream>(2);
  if (stream == nullptr) return Expected::error("ERR no such key");
  if (c[1] == "STREAM") return describe_entries(c, *stream);
  Array reply;
  for (const auto& [name, group] : stream->groups)
    reply.emplace_back(concatenated(
        {"name", name, "consumers", group.consumers.size(), "pending", group.pending.size()}, progress_of(group)));
  if (c[1] == "GROUPS") return reply;
  const Stream::Group* group = find_group(c, 2, c[3]);
  if (group == nullptr) return no_group();
  reply.clear();
  for (const std::string& name : group->consumers)
    reply.emplace_back(concatenated(
        {"name", name, "pending", owned_by(*group, name).size(), "idle", Range().widened(kLargestClockErrorMs)},
        newer_field(c, "inactive")));
  return reply;
}

}  // namespace

Rows stream_rows() {
  static constexpr Row kRows[] = {
      {kReads, 1, "XINFO STREAM <key> FULL COUNT 0", describe_stream},
      {kReads, 2, "XINFO STREAM <key> (|FULL|FULL COUNT <-1..2>)", describe_stream},
      {kReads, 1, "XLEN <key>", stream_length},
      {kReads, 5, "(XRANGE <key> <from id> <to id>|XREVRANGE <key> <to id> <from id>) [COUNT <count>]", list_entries},
      {kReads, 2, "XREAD [COUNT <count>] STREAMS (<key>|<key> <key> (<id>|$)) <id>", read_streams},
      {kReads, 1, "XREAD STREAMS <key> +", read_streams, kCurrent},
      {kWrites, 16, "XADD <key> <next>[-*|-<sequence>] first <value> [<member> <value>]", add_entry},
      {kWrites, 5, "XADD <key> [NOMKSTREAM] [<trimming>] (<next>|<last>-*|<last>-<sequence>) first <value>", add_entry},
      {kWrites, 4, "XDEL <key> {<id>}", delete_entries},
      {kWrites, 1, "XTRIM <key> <trimming>", trim_stream},
      {kChooses, 2, "XTRIM <key> (MAXLEN ~ <n>|MINID ~ <id>) [LIMIT <0..9>]", trim_stream},
      {kWrites, 1, "XSETID <key> <id>", set_last_id},
  };
  return kRows;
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
