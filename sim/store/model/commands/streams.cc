// The model of the entries of streams. Transcripts have generated ids and approximate trimming.
#include "sim/store/model/commands/streams.h"

#include <algorithm>

namespace mneme::sim::types {

Stream::Id id_of(const std::string& text, uint64_t sequence) {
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

void add_pair(Array& map, const char* name, Expected value) {
  map.emplace_back(name);
  map.push_back(std::move(value));
}

Expected entry_reply(const Stream& stream, Stream::Id id) {
  return Array{id_text(id), stream.entries.contains(id) ? array_of(stream.entries.at(id)) : Expected()};
}

namespace {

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
  const size_t at = std::max({c.after("MAXLEN"), c.after("MINID"), c.after("=")});
  auto& entries = stream->entries;
  const size_t before = entries.size();
  while (c.has("MAXLEN") && std::ssize(entries) > c.number(at)) entries.erase(entries.begin());
  if (c.has("MINID")) entries.erase(entries.begin(), entries.lower_bound(id_of(c[at])));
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
  return deleted;
}

Expected set_last_id(Call& c) {
  auto* stream = c.find<Stream>(1);
  if (stream == nullptr) return Expected::error("ERR no such key");
  if (stream->entries.upper_bound(id_of(c[2])) != stream->entries.end())
    return Expected::error("ERR The ID specified in XSETID is smaller");
  stream->last = id_of(c[2]);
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
    const Array entries = entries_between(stream, "(" + c[at + streams], "+", c.bound("COUNT"));
    if (!entries.empty()) reply.emplace_back(Array{c[at], entries});
  }
  return reply.empty() ? Expected() : reply;
}

}  // namespace

Expected describe_stream(Call& c) {
  if (c[1] != "STREAM") return c[1] == "GROUPS" ? describe_groups(c) : describe_consumers(c);
  const auto* stream = c.find<Stream>(2);
  if (stream == nullptr) return Expected::error("ERR no such key");
  const auto& entries = stream->entries;
  Array reply;
  add_pair(reply, "length", entries.size());
  add_pair(reply, "radix-tree-keys", Expected::anything());
  add_pair(reply, "radix-tree-nodes", Expected::anything());
  add_pair(reply, "last-generated-id", id_text(stream->last));
  add_pair(reply, "max-deleted-entry-id", id_text(stream->last_deleted));
  add_pair(reply, "entries-added", stream->added);
  add_pair(reply, "recorded-first-entry-id", entries.empty() ? "0-0" : id_text(entries.begin()->first));
  if (c.has("FULL")) {
    const int64_t count = c.option("COUNT", -1) < 0 ? 10 : c.bound("COUNT");
    add_pair(reply, "entries", entries_between(stream, "-", "+", count));
    add_pair(reply, "groups", groups_in_full(*stream, count));
  } else {
    add_pair(reply, "groups", stream->groups.size());
    add_pair(reply, "first-entry", entries.empty() ? Expected() : entry_reply(*stream, entries.begin()->first));
    add_pair(reply, "last-entry", entries.empty() ? Expected() : entry_reply(*stream, entries.rbegin()->first));
  }
  return reply;
}

Rows stream_rows() {
  static constexpr Row kRows[] = {
      {kReads, 1, "XINFO STREAM <key> FULL COUNT 0", describe_stream},
      {kReads, 2, "XINFO STREAM <key> (|FULL|FULL COUNT <-1..2>)", describe_stream},
      {kReads, 1, "XLEN <key>", stream_length},
      {kReads, 5, "(XRANGE <key> <from id> <to id>|XREVRANGE <key> <to id> <from id>) [COUNT <count>]", list_entries},
      {kReads, 2, "XREAD [COUNT <count>] STREAMS (<key>|<key> <key> (<id>|$)) <id>", read_streams},
      {kWrites, 16, "XADD <key> <next>[-*|-<sequence>] first <value> [<member> <value>]", add_entry},
      {kWrites, 5, "XADD <key> [NOMKSTREAM] [<trimming>] (<next>|<last>-*|<last>-<sequence>) first <value>", add_entry},
      {kWrites, 4, "XDEL <key> {<id>}", delete_entries},
      {kWrites, 1, "XTRIM <key> <trimming>", trim_stream},
      {kWrites, 1, "XSETID <key> <id>", set_last_id},
  };
  return kRows;
}

}  // namespace mneme::sim::types
