// Payloads of real servers, and the properties of RESTORE, for the unit tests and the fuzz target.
#pragma once

#include "core/kv/commands/dump/payload.h"
#include "tests/unit/kv/support.h"

namespace mneme::kv::testing {

struct SamplePayload {
  std::string_view commands;  // The commands that make the same value in the key k.
  std::string_view hex;
};

inline constexpr std::string_view kSampleStream =
    "XADD k 1-1 f a;XADD k 2-0 f b;XADD k 3-0 g 7;"
    "XGROUP CREATE k g 0;XREADGROUP GROUP g c COUNT 2 STREAMS k >;XDEL k 2-0";

// clang-format off
inline constexpr SamplePayload kSamplePayloads[] = {
  // Redis 6.2
  {"RPUSH k a 7 -100 300 -70000 9000000 -5000000000",
   "0e012c2c00000021000000070000016103f802fe9c03c02c0104f090eefe05d04054890006e0000efad5feffffffff090087106ab629cf35"
   "b0"},
  {"HSET k f v 1 2", "0d151500000012000000040000016603017603f202f3ff09000293d93cf5ed8048"},
  {"ZADD k -inf a 1.5 b 3 4",
   "0c20200000001d000000060000016103042d696e660601620303312e3505f502f4ff09006b0617b787986471"},
  {kSampleStream,
   "0f011000000000000000010000000000000001393900000016000201010101018166020001020100010001816102040103010101dfff0281"
   "6202040100010201dfff02010181670207010601ff020300010167020002000000000000000100000000000000011e0dc6b8a20100000100"
   "0000000000000200000000000000001e0dc6b8a2010000010101631e0dc6b8a2010000020000000000000001000000000000000100000000"
   "00000002000000000000000009003ceb08881c50a498"},
  // Redis 7.0
  {"SET k -300", "00c1d4fe0a00c6c48623febede2e"},
  {"SET k ababababababababababababababab", "00c30a1e02616261e010010161620a00b57d50a3924c294b"},
  {"RPUSH k a 7 -100 300 -70000 9000000 -5000000000",
   "120102272700000007008161020701df9c02c12c02f290eefe04f34054890005f4000efad5feffffff09ff0a006bf637a03f550b09"},
  {"HSET k f v 1 2", "101111000000040081660281760201010201ff0a001a4df2175e0bff9b"},
  {"ZADD k -inf a 1.5 b 3 4", "111c1c0000000600816102842d696e660581620283312e350404010301ff0a00e8bf8fddc01fec8e"},
  {"SADD k 1 -70000", "0b10040000000200000090eefeff010000000a0094a105e959efec05"},
  {kSampleStream,
   "13011000000000000000010000000000000001393900000016000201010101018166020001020100010001816102040103010101dfff0281"
   "6202040100010201dfff02010181670207010601ff020300010102000301016702000202000000000000000100000000000000013e0dc6b8"
   "a201000001000000000000000200000000000000003e0dc6b8a2010000010101633e0dc6b8a2010000020000000000000001000000000000"
   "0001000000000000000200000000000000000a007cae186bc0c374b2"},
  // Redis 8.0
  {"SADD k a 1", "140c0c00000002008161020101ff0c0042e9698050aecf88"},
  {"HSET k 1 2 f v", "192f90c7b8a2010000151500000006000101020100018166028176020001ff0c0023d2707ebfdbd356"},
  // Redis 8.8
  {kSampleStream,
   "1b011000000000000000010000000000000001393900000016000201010101018166020001020100010001816102040103010101dfff0281"
   "6202040100010201dfff02010181670207010601ff02030001010200030101670200020200000000000000010000000000000001a70dc6b8"
   "a20100000100000000000000020000000000000000a70dc6b8a201000001010163a70dc6b8a2010000a70dc6b8a201000002000000000000"
   "000100000000000000010000000000000002000000000000000000406440640000000e006ba4761beb7059d0"},
  // Valkey 9.1
  {kSampleStream,
   "15011000000000000000010000000000000001393900000016000201010101018166020001020100010001816102040103010101dfff0281"
   "6202040100010201dfff02010181670207010601ff02030001010200030101670200020200000000000000010000000000000001ee0dc6b8"
   "a20100000100000000000000020000000000000000ee0dc6b8a201000001010163ee0dc6b8a2010000ee0dc6b8a201000002000000000000"
   "0001000000000000000100000000000000020000000000000000500083ba464820dbcc1a"},
};
// clang-format on

// Ignores blanks.
inline std::string from_hex(std::string_view hex) {
  std::string bytes;
  for (size_t at = 0; at < hex.size(); at += hex[at] == ' ' ? 1 : 2)
    if (hex[at] != ' ') bytes += static_cast<char>(16 * hex_value(hex[at]) + hex_value(hex[at + 1]));
  return bytes;
}

// Runs commands with semicolons between them, and returns all replies.
inline std::string run_each(Driver& d, std::string_view commands) {
  std::string replies;
  Words words{""};
  for (const char c : commands) {
    if (c == ';')
      replies += d.run(std::exchange(words, {""}));
    else if (c == ' ')
      words.emplace_back();
    else
      words.back() += c;
  }
  return replies + d.run(words);
}

inline std::string dump_of(Driver& d) {
  const std::string reply = d.read({"DUMP", "k"});
  const size_t begin = reply.find('\n') + 1;
  return reply.substr(begin, reply.size() - begin - 2);
}

// The samples without their footers, and the same values as Mneme encodes them.
inline Words sample_bodies() {
  Words bodies;
  for (const SamplePayload& sample : kSamplePayloads) {
    Driver d;
    run_each(d, sample.commands);
    for (const std::string& payload : {from_hex(sample.hex), dump_of(d)})
      bodies.push_back(payload.substr(0, payload.size() - dump::kFooterBytes));
  }
  return bodies;
}

// Restores any bytes, with a right checksum. Returns the property that does not hold, or null.
inline const char* broken_property_of_restore(const std::string& body) {
  const std::string whole = dump::with_footer(body);
  std::string words, words_of_parts;
  const bool has_parts = dump::decode_in_parts(whole, 40, [&](const dump::Contents& part) -> Result<void> {
                           for (const std::string_view word : part.words) words_of_parts += word;
                           return {};
                         }).has_value();
  if (dump::Budget budget{.limit = limits::kMiB}; const auto contents = dump::decode(whole, budget)) {
    for (const std::string_view word : contents->words) words += word;
    if (!has_parts || words_of_parts != words) return "the parts of a payload have its words";
  }
  Driver d(tiny_tuning());
  d.run({"SET", "k", "old"});
  if (const std::string reply = d.run({"RESTORE", "k", "0", dump::with_footer(body), "REPLACE"}); reply != kOk) {
    if (!reply.starts_with("-ERR ") || reply.find('\n') + 1 != reply.size()) return "a refusal is one error";
    return d.read({"GET", "k"}) == bulk("old") ? nullptr : "a refusal changes nothing";
  }
  const std::string payload = dump_of(d);
  d.flush();
  if (dump_of(d) != payload) return "DUMP gives the same from memory and from files";
  if (d.run({"RESTORE", "k", "0", payload, "REPLACE"}) != kOk) return "RESTORE accepts the reply of DUMP";
  if (dump_of(d) != payload) return "DUMP and RESTORE keep the value";
  run_each(d,
           "PFCOUNT k;LINSERT k BEFORE 7 x;RPOP k;SPOP k;HINCRBY k 1 1;ZINCRBY k 1 b;ZPOPMIN k;XINFO STREAM k FULL;"
           "XINFO CONSUMERS k g;XPENDING k g - + 9;XREADGROUP GROUP g c STREAMS k 0;XADD k MAXLEN ~ 1 * f v;"
           "XREADGROUP GROUP g d STREAMS k >;XAUTOCLAIM k g e 0 0;XGROUP DESTROY k g");
  return verify(d.machine()) ? nullptr : "commands on a restored value keep the state consistent";
}

}  // namespace mneme::kv::testing
