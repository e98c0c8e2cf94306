// The drill of DUMP and RESTORE. A writer that shares no code with the store puts a drawn value into any of
// the encodings of core/kv/commands/dump/payload.h. The drill demands that
//
//   - RESTORE refuses copies of the payload that are cut short or have one defect, names the defect, and creates no
//     key;
//   - RESTORE of the intact payload creates the value;
//   - DUMP and a second RESTORE copy the value;
//   - RESTORE refuses exactly those intact payloads that exceed its budget.
#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <span>

#include "core/kv/table/record.h"
#include "sim/store/clients/transcript.h"
#include "sim/store/cluster/disks/image.h"
#include "sim/store/drills/drills.h"
#include "sim/store/drills/payload_parts.h"

namespace mneme::sim {

namespace {

// A drawn value: its payload without the footer, and lines of a transcript that read it from the key ~a.
class DrawnPayload : public PayloadParts {
 public:
  DrawnPayload(uint64_t seed, Defect defect) : PayloadParts(seed, defect) {
    switch (draw(8)) {
      case 0: put_string(); break;
      case 1: put_list(); break;
      case 2: put_set(); break;
      case 3: put_hash(); break;
      case 4: put_sorted_set(); break;
      default: put_stream();
    }
    if (has_defect("bytes follow the value")) out += '\0';
  }

  std::string reads;
  uint64_t version = 10;

  // The least budget with which RESTORE takes the payload.
  size_t budget() const { return std::max(unpacked_, decompressed); }

 private:
  struct Id {
    uint64_t ms = 0;
    uint64_t sequence = 0;
    std::string text() const { return fmt::format("'{}-{}'", ms, sequence); }
    std::string raw() const { return big_endian(ms, 8) + big_endian(sequence, 8); }
  };
  static constexpr uint64_t kDeliveredMs = 1'505'000'000'000;  // clock faults do not change the first three digits
  static constexpr uint64_t kFirstDeadlineMs = 4'500'000'000'000;

  static void add(std::string& list, std::string_view element) { (list += list.empty() ? "" : " ") += element; }
  static std::string as_reply(const Words& words) {
    std::string list;
    for (const std::string& word : words) add(list, fmt::format("'{}'", word));
    return fmt::format("[{}]", list);
  }
  static std::string as_arguments(const Words& words) {
    std::string list;
    for (const std::string& word : words) add(list, word.empty() ? "''" : word);
    return list;
  }

  // An item costs its bytes and kItemBytes.
  static constexpr size_t kItemBytes = 32;
  void charge(const Words& words) {
    for (const std::string& word : words) unpacked_ += kItemBytes + word.size();
  }

  char put_encoding(std::initializer_list<char> choices) {
    out += choices.begin()[draw(choices.size())];
    return out.back();
  }

  Words draw_words(size_t count) {
    Words words(count);
    for (std::string& word : words) word = draw_word();
    return words;
  }

  Words draw_names(bool are_integers = false) {
    Words names;
    for (uint64_t left = 1 + draw(6); left > 0; --left)
      if (std::string name = are_integers ? draw_integer() : draw_word(); std::ranges::count(names, name) == 0)
        names.push_back(std::move(name));
    if (are_integers) std::ranges::sort(names, {}, [](const std::string& name) { return std::stoll(name); });
    if (has_defect("occurs twice")) names.push_back(names.front());
    if (has_defect("the collection is empty")) names.clear();
    if (out[0] == 4 && has_defect("of 65536 bytes exceeds maximum allowed size of 65535"))
      names.emplace_back(65536, 'n');
    charge(names);
    return names;
  }

  void put_strings(size_t count, const Words& words) {
    length(count);
    for (const std::string& word : words) string(word);
  }

  void put_string() {
    const std::string word = draw_word();
    charge({word});
    put_encoding({0});
    string(word);
    reads = fmt::format("GET ~a -> '{}'\n", word);
    if (has_defect("values of type 23 in RDB version 10 are not supported")) out[0] = 23;
    if (has_defect("values of the module type ABAAAAAA_ are not supported"))
      out = "\x07\x81" + big_endian(0x0010'0000'0000'fc00, 8);
    if (has_defect("the value ends too early")) out = "\x07\x81";
  }

  void put_list() {
    const char encoding = put_encoding({1, 10, 14, 18, 18});
    const uint64_t nodes = encoding < 14 ? 1 : 1 + draw(3);
    if (encoding >= 14) length(nodes);
    Words all;
    for (uint64_t node = 0; node < nodes; ++node) {
      const Words words = draw_words(1 + draw(4));
      all.insert(all.end(), words.begin(), words.end());
      if (encoding == 1 || (encoding == 18 && words.size() == 1 && !words[0].empty())) {
        put_strings(words.size(), words);
      } else if (encoding == 18) {
        length(2 + has_defect("a node of the list has an unknown form"));
        listpack(words);
      } else {
        ziplist(words);
      }
    }
    charge(all);
    reads = fmt::format("LRANGE ~a 0 -1 -> {}\n", as_reply(all));
  }

  void put_set() {
    const char encoding = put_encoding({2, 11, 20});
    const Words members = draw_names(encoding == 11);
    if (encoding == 2) put_strings(members.size(), members);
    if (encoding == 11) intset(members);
    if (encoding == 20) listpack(members);
    reads =
        fmt::format("SCARD ~a -> :{0}\nSMISMEMBER ~a {1} -> [<1..{0}::1>]\n", members.size(), as_arguments(members));
  }

  void put_hash() {
    const char encoding = put_encoding({4, 13, 16, 22, 24, 25});
    const Words names = draw_names();
    const Words values = draw_words(names.size());
    charge(values);
    if (encoding >= 24) out += little_endian(kFirstDeadlineMs, 8);
    if (encoding == 4 || encoding == 22 || encoding == 24) length(names.size());
    Words items;
    std::string deadlines;
    for (size_t i = 0; i < names.size(); ++i) {
      const uint64_t digit = encoding < 22 ? 0 : draw(3);  // 0: the field persists
      uint64_t deadline_ms = digit == 0 ? 0 : kFirstDeadlineMs + (digit - 1) * 1'000'000'000'000;
      add(deadlines, digit == 0 ? ":-1" : fmt::format(":{}<12?>", 3 + digit));
      if (encoding >= 22 && has_defect("a field has a negative expiry")) deadline_ms = static_cast<uint64_t>(-2);
      items.insert(items.end(), {names[i], values[i]});
      if (encoding == 25) items.push_back(std::to_string(static_cast<int64_t>(deadline_ms)));
      if (encoding == 24) length(deadline_ms == 0 ? 0 : deadline_ms - kFirstDeadlineMs + 1);
      if (encoding == 4 || encoding == 22 || encoding == 24) {
        string(names[i]);
        string(values[i]);
      }
      if (encoding == 22) out += little_endian(deadline_ms == 0 ? UINT64_MAX : deadline_ms, 8);
    }
    if (encoding == 13) ziplist(items);
    if (encoding == 16 || encoding == 25) listpack(items);
    if (encoding == 22 || (encoding < 22 && draw(4) == 0)) version = 80;  // The RDB version of Valkey 9.
    if (encoding == 25 && has_defect("values of type 25 in RDB version 80 are not supported")) version = 80;
    reads = fmt::format("HLEN ~a -> :{0}\nHMGET ~a {1} -> {2}\nHPEXPIRETIME ~a FIELDS {0} {1} -> [{3}]\n", names.size(),
                        as_arguments(names), as_reply(values), deadlines);
  }

  void put_sorted_set() {
    constexpr std::string_view kScores[] = {"-inf", "-300", "0", "1.5", "70000", "inf"};
    const char encoding = put_encoding({3, 5, 12, 17});
    const Words members = draw_names();
    if (encoding <= 5) length(members.size());
    Words items, scores;
    for (const std::string& member : members) {
      const std::string& score =
          scores.emplace_back(has_defect("a score is not a number") ? "nan" : kScores[draw(std::size(kScores))]);
      items.insert(items.end(), {member, score});
      if (encoding <= 5) string(member);
      if (encoding == 5) out += little_endian(std::bit_cast<uint64_t>(std::stod(score)), 8);
      if (encoding == 3)
        out += score == "nan"    ? "\xfd"
               : score == "inf"  ? "\xfe"
               : score == "-inf" ? "\xff"
                                 : big_endian(score.size(), 1) + score;
    }
    if (encoding == 12) ziplist(items);
    if (encoding == 17) listpack(items);
    reads =
        fmt::format("ZCARD ~a -> :{}\nZMSCORE ~a {} -> {}\n", members.size(), as_arguments(members), as_reply(scores));
  }

  void put_id(Id id) {
    length(id.ms);
    length(id.sequence);
  }

  void put_stream() {
    constexpr std::string_view kWrongLength = "the stream has a wrong length";
    const char encoding = put_encoding({15, 19, 19, 21, 26, 27});
    const uint64_t nodes = draw(3);
    length(nodes);
    for (uint64_t node = 0; node < nodes; ++node) put_node();
    length(live_.size() + has_defect(kWrongLength));
    put_id(!live_.empty() && has_defect("the stream has an entry beyond its last id") ? Id() : last_);
    const uint64_t added = live_.size() + (encoding == 15 ? 0 : draw(3));
    const Id first = live_.empty() ? Id() : live_[0];
    if (encoding != 15) {
      put_id(first);
      put_id(deleted_);
      length(!live_.empty() && has_defect(kWrongLength) ? live_.size() - 1 : added);
    }
    const uint64_t groups = draw(3);
    length(groups);
    std::string described;
    for (uint64_t group = 0; group < groups; ++group) add(described, put_group(encoding, group));
    if (encoding >= 26)
      for (int nth = 0; nth < 5; ++nth) length(nth == 2 ? has_defect("idempotent producers are not supported") : 100);
    reads += fmt::format(
        "XRANGE ~a - + -> [{}]\nXINFO STREAM ~a FULL -> ['length' :{} ...'last-generated-id' {} 'max-deleted-entry-id' "
        "{} "
        "'entries-added' :{} 'recorded-first-entry-id' {} ...'groups' [{}]]\n",
        entries_, live_.size(), last_.text(), (encoding == 15 ? Id() : deleted_).text(), added, first.text(),
        described);
  }

  void put_node() {
    constexpr std::string_view kWrongCount = "a node of the stream has a wrong count";
    const Id base{last_.ms + 1, draw(3)};
    const Words common = draw_words(1 + draw(2));
    unpacked_ += common.size() * kItemBytes;
    Words items{"", "", std::to_string(common.size())};
    items.insert(items.end(), common.begin(), common.end());
    items.emplace_back(has_defect("a node of the stream has a wrong header") ? "1" : "0");
    if (has_defect("a string stands in place of an integer")) items.back() = "x";
    const size_t before = live_.size();
    const uint64_t count = 1 + draw(3);
    for (uint64_t nth = 0; nth < count; ++nth) add_entry(items, base, common, nth == 0 || draw(2) == 0);
    items[0] = std::to_string(live_.size() - before + has_defect(kWrongCount));
    items[1] = std::to_string(count - (live_.size() - before) + has_defect(kWrongCount));
    string(base.raw().substr(has_defect("a node of the stream has no id")));
    listpack(items);
  }

  void add_entry(Words& items, Id base, const Words& common, bool is_live) {
    constexpr uint64_t kSteps[] = {1, 127, 128, 16383, 32767, 32768, uint64_t{1} << 32};
    last_ = {last_.ms + kSteps[draw(std::size(kSteps))], draw(3)};
    if (is_live && has_defect("the ids of the stream do not ascend")) last_ = live_.empty() ? Id() : live_.back();
    const bool has_common = draw(2) == 0;
    const Words names = has_common ? common : draw_words(1 + draw(2));
    const size_t begin = items.size();
    items.push_back(std::to_string((is_live ? 0 : 1) + (has_common ? 2 : 0)));
    for (const uint64_t difference : {last_.ms - base.ms, last_.sequence - base.sequence})
      items.push_back(std::to_string(static_cast<int64_t>(difference)));
    constexpr std::string_view kWrongFields = "an entry of the stream has a wrong number of fields";
    if (!has_common) items.push_back(std::to_string(has_defect(kWrongFields) ? 0 : names.size()));
    Words pairs;
    for (const std::string& name : names) {
      if (!has_common) items.push_back(name);
      items.push_back(draw_word());
      pairs.insert(pairs.end(), {name, items.back()});
    }
    items.push_back(std::to_string(items.size() - begin + has_defect(kWrongFields)));
    (is_live ? live_.emplace_back() : deleted_) = last_;
    if (is_live) charge(pairs);
    if (is_live) add(entries_, fmt::format("[{} {}]", last_.text(), as_reply(pairs)));
  }

  // Returns the pattern for the group in XINFO STREAM. Two consumers own the pending entries in turn.
  std::string put_group(char encoding, uint64_t nth) {
    string(fmt::format("g{}", nth > 0 && has_defect("a group name occurs twice") ? 0 : nth));
    const std::span<const Id> pending = std::span(live_).first(draw(live_.size() + 1));
    const Id delivered = pending.empty() ? Id() : pending.back();
    put_id(delivered);
    const bool knows_count = draw(2) == 0;
    if (encoding != 15) length(knows_count ? pending.size() : UINT64_MAX);
    length(pending.size());
    charge({"g0", "", "", "c0", "c1"});  // a group counts as three items
    charge(Words(pending.size(), Id().raw()));
    std::string listed;
    for (size_t i = 0; i < pending.size(); ++i) {
      const Id previous = i == 0 ? Id() : pending[i - 1];
      out += (has_defect("the ids of pending entries do not ascend") ? previous : pending[i]).raw();
      out += little_endian(kDeliveredMs, 8);
      length(1 + i);
      add(listed, fmt::format("[{} 'c{}' :150<10?> :{}]", pending[i].text(), i % 2, 1 + i));
    }
    length(2);
    for (size_t consumer = 0; consumer < 2; ++consumer) put_consumer(encoding, consumer, pending);
    if (encoding == 27) length(has_defect("pending entries that XNACK has released are not supported"));
    return fmt::format(
        "['name' 'g{}' 'last-delivered-id' {} 'entries-read' {} 'lag' ... 'pending' [{}] 'consumers' "
        "[<0..1:['name' 'c#' 'seen-time' :150<10?> ...]>]]",
        nth, delivered.text(),
        encoding == 15 ? "..."
        : knows_count  ? fmt::format(":{}", pending.size())
                       : "nil",
        listed);
  }

  void put_consumer(char encoding, size_t nth, std::span<const Id> pending) {
    string(fmt::format("c{}", nth > 0 && has_defect("a consumer name occurs twice") ? 0 : nth));
    for (int times = encoding >= 21 ? 2 : 1; times > 0; --times) out += little_endian(kDeliveredMs, 8);
    std::vector<Id> owned;
    for (size_t i = nth; i < pending.size(); i += 2)
      if (!has_defect("a pending entry has no consumer")) owned.push_back(pending[i]);
    if (has_defect("a consumer has an entry that is not pending")) owned.push_back({0, 1});
    if (!pending.empty() && has_defect("a pending entry has two consumers")) owned.push_back(pending[0]);
    length(owned.size());
    for (const Id id : owned) out += id.raw();
  }

  size_t unpacked_ = 0;
  // The remaining members describe a stream.
  std::vector<Id> live_;
  Id last_;
  Id deleted_;           // the last deleted entry
  std::string entries_;  // The entries as XRANGE returns them.
};

// Adds the version and the CRC-64/Jones.
std::string restore_line(std::string body, uint64_t version, std::string_view reply) {
  constexpr uint64_t kReflectedPolynomial = 0x95ac'9329'ac4b'c9b5;
  constexpr std::string_view kDigits = "0123456789abcdef";
  body += PayloadParts::little_endian(version, 2);
  uint64_t checksum = 0;
  for (const char byte : body) {
    checksum ^= static_cast<uint8_t>(byte);
    for (int bit = 0; bit < 8; ++bit) checksum = checksum >> 1 ^ (checksum & 1) * kReflectedPolynomial;
  }
  std::string word;
  for (const char byte : body + PayloadParts::little_endian(checksum, 8))
    word += {'\\', 'x', kDigits[static_cast<uint8_t>(byte) / 16], kDigits[static_cast<uint8_t>(byte) % 16]};
  return fmt::format("RESTORE ~a 0 {} -> {}\n", word, reply);
}

// These return lines of a transcript about one value, and leave no key behind. A round has up to three wrong copies.
std::string draw_restore_lines(uint64_t seed, int rounds) {
  DrawnPayload intact(seed, {});
  std::string lines;
  for (int round = 0; round < rounds; ++round) {
    lines += restore_line(intact.out.substr(0, intact.draw(intact.out.size())), intact.version,
                          "-ERR Bad data format: the value ends too early");
    const auto any = std::next(intact.places().begin(), static_cast<ptrdiff_t>(intact.draw(intact.places().size())));
    const auto cut = intact.places().find("Bad data format");  // Has far more variants than the other defects.
    for (const auto place : {any, cut}) {
      if (place == intact.places().end()) continue;
      const DrawnPayload invalid(seed, {place->first, intact.draw(place->second)});
      lines += restore_line(invalid.out, invalid.version, fmt::format("-ERR ...{}...", place->first));
    }
  }
  return lines + restore_line(intact.out, intact.version, "+OK") + intact.reads +
         "DUMP ~a -> '=&'\nDEL ~a -> :1\nRESTORE ~a 0 & -> +OK\n" + intact.reads + "DEL ~a -> :1\n";
}

std::string draw_budget_lines(uint64_t seed, size_t budget) {
  const DrawnPayload payload(seed, {});
  if (payload.budget() <= budget)
    return restore_line(payload.out, payload.version, "+OK") + payload.reads + "DEL ~a -> :1\n";
  return restore_line(payload.out, payload.version,
                      fmt::format("-ERR the unpacked value exceeds maximum allowed size of {} bytes", budget));
}

}  // namespace

Result<void> drill_payloads(ToolMachine& machine, uint64_t rounds) {
  const uint64_t seed = machine.draw(0, UINT32_MAX);
  const bool has_budget = machine.draw(0, 1) == 0;
  Tuning tuning = machine.tuning();
  // The first payload fits exactly, or exceeds the budget by one byte. The others exceed it at any of their parts.
  if (has_budget) tuning.restored_bytes = DrawnPayload(fold(seed, 0), {}).budget() - seed % 2;
  std::string lines;
  for (uint64_t nth = 0; nth < (has_budget ? 5 * rounds : rounds); ++nth)
    lines += has_budget ? draw_budget_lines(fold(seed, nth), tuning.restored_bytes)
                        : draw_restore_lines(fold(seed, nth), 10);
  const node::Config config{.listen = {machine.name(), 7000}, .segment_bytes = 256 * limits::kKiB};
  install(machine.disk(), {});
  return machine.run([&](Env& own) {
    Env env = with_tuning(own, tuning);
    return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) -> Result<void> {
      scope.spawn_daemon("lone node", [&] { return node::run_node(env, config); });
      sleep_for(env, 5s);  // until the node has founded its cluster
      auto connect = [&](size_t) { return RespConnection::open(env, config.listen, 10s); };
      return error_of(play(env, connect, transcript_of(lines), {.tag = "p", .pipeline = 100}));
    });
  });
}

}  // namespace mneme::sim
