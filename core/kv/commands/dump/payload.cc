#include "core/kv/commands/dump/payload.h"

#include <fmt/format.h>

#include <bit>
#include <cmath>
#include <limits>

#include "core/base/bytes.h"
#include "core/kv/commands/dump/checksum.h"
#include "core/kv/commands/dump/document_format.h"
#include "core/kv/commands/dump/packed.h"
#include "core/kv/commands/dump/stream_format.h"
#include "core/kv/commands/score.h"

namespace mneme::kv::dump {

namespace {

constexpr std::string_view kExpiringFields = "hash fields with a time to live";

Result<void> add_score(Input& in, std::optional<double> score) {
  if (!score || std::isnan(*score)) return malformed("a score is not a number");
  in.contents.scores.push_back(*score);
  return {};
}

Result<void> read_binary_score(Input& in) { return add_score(in, std::bit_cast<double>(TRY(in.little_endian(8)))); }

// The lengths fd, fe and ff stand for NaN and the two infinities.
Result<void> read_text_score(Input& in) {
  constexpr double kInfinity = std::numeric_limits<double>::infinity();
  const uint8_t size = TRY(in.byte());
  if (size > 0xfd) return add_score(in, size == 0xfe ? kInfinity : -kInfinity);
  return add_score(in, size == 0xfd ? std::nullopt : parse_score(TRY(in.bytes(size))));
}

Result<void> read_string(Input& in) { return in.add_word(TRY(in.string())); }

Result<void> read_sequence(Input& in, Type type, Result<void> (*read_second)(Input&) = nullptr) {
  in.contents.type = type;
  for (uint64_t left = TRY(in.length()); left > 0; --left) {
    TRY(read_string(in));
    if (read_second != nullptr) TRY(read_second(in));
    TRY(in.end_element());
  }
  return {};
}

Result<void> add_deadline(Input& in, int64_t unix_ms) {
  if (unix_ms != 0 && !in.allows_deadlines()) return not_supported(kExpiringFields);
  if (unix_ms < 0) return malformed("a field has a negative expiry");
  in.contents.deadlines.push_back(unix_ms);
  return {};
}

Result<void> read_value_and_deadline(Input& in) {
  TRY(read_string(in));
  const int64_t unix_ms = TRY(in.signed_little_endian(8));
  return add_deadline(in, unix_ms == -1 ? 0 : unix_ms == 0 ? 1 : unix_ms);
}

Result<void> read_expiring_hash(Input& in) {
  in.contents.type = Type::kHash;
  const uint64_t first_ms = TRY(in.little_endian(8));
  for (uint64_t left = TRY(in.length()); left > 0; --left) {
    const uint64_t distance = TRY(in.length());
    TRY(add_deadline(in, distance == 0 ? 0 : static_cast<int64_t>(first_ms + distance - 1)));
    TRY(read_string(in));
    TRY(read_string(in));
    TRY(in.end_element());
  }
  return {};
}

Result<void> read_packed(Input& in, Type type, Packing packing, bool has_expiries = false) {
  in.contents.type = type;
  PackedReader items = TRY(PackedReader::open(in, packing));
  while (!items.at_end()) {
    TRY(in.add_word(TRY(items.word())));
    if (type == Type::kHash) TRY(in.add_word(TRY(items.word())));
    if (type == Type::kSortedSet) TRY(add_score(in, parse_score(TRY(items.word()))));
    if (has_expiries) TRY(add_deadline(in, TRY(items.integer())));
  }
  return items.finish();
}

Result<void> read_list_nodes(Input& in, Packing packing) {
  constexpr uint64_t kOneElement = 1;
  constexpr uint64_t kPackedElements = 2;
  in.contents.type = Type::kList;
  for (uint64_t left = TRY(in.length()); left > 0; --left) {
    const uint64_t form = packing == Packing::kZiplist ? kPackedElements : TRY(in.length());
    if (form != kOneElement && form != kPackedElements) return malformed("a node of the list has an unknown form");
    TRY(form == kOneElement ? read_string(in) : read_packed(in, Type::kList, packing));
    TRY(in.end_element());
  }
  return {};
}

Result<void> read_value(Input& in, uint16_t version) {
  using enum Encoding;
  const uint8_t number = TRY(in.byte());
  const auto encoding = static_cast<Encoding>(number);
  const auto unknown = [&] {
    return not_supported(fmt::format("values of type {} in RDB version {}", number, version));
  };
  if (version >= kFirstVersionOfValkey && encoding > kExpiringHashOfValkey) return unknown();
  switch (encoding) {
    case kString: return in.take ? in.pass_string() : in.read_whole_string();
    case kList: return read_sequence(in, Type::kList);
    case kListZiplist: return read_packed(in, Type::kList, Packing::kZiplist);
    case kListOfZiplists: return read_list_nodes(in, Packing::kZiplist);
    case kListOfNodes: return read_list_nodes(in, Packing::kListpack);
    case kSet: return read_sequence(in, Type::kSet);
    case kSetIntset: return read_packed(in, Type::kSet, Packing::kIntset);
    case kSetListpack: return read_packed(in, Type::kSet, Packing::kListpack);
    case kSortedSet: return read_sequence(in, Type::kSortedSet, read_binary_score);
    case kSortedSetText: return read_sequence(in, Type::kSortedSet, read_text_score);
    case kSortedSetZiplist: return read_packed(in, Type::kSortedSet, Packing::kZiplist);
    case kSortedSetListpack: return read_packed(in, Type::kSortedSet, Packing::kListpack);
    case kHash: return read_sequence(in, Type::kHash, read_string);
    case kHashZiplist: return read_packed(in, Type::kHash, Packing::kZiplist);
    case kHashListpack: return read_packed(in, Type::kHash, Packing::kListpack);
    case kExpiringHashListpack:  // Redis keeps this encoding even when no field has an expiry.
      TRY(in.bytes(8));
      return read_packed(in, Type::kHash, Packing::kListpack, /*has_expiries=*/true);
    case kExpiringHash:
    case kExpiringHashOfValkey:
      if (!in.allows_deadlines()) return not_supported(kExpiringFields);
      if (encoding == kExpiringHash) return read_expiring_hash(in);
      return version >= kFirstVersionOfValkey ? read_sequence(in, Type::kHash, read_value_and_deadline) : unknown();
    case kStream1:
    case kStream2:
    case kStream3:
    case kStream4:
    case kStream5: return read_stream(in, encoding);
    case kModule: return read_module_value(in);
  }
  return unknown();
}

Result<void> check_elements(const Contents& contents, const Budget& budget) {
  const auto& words = contents.words;
  if (words.empty() && contents.type != Type::kStream) return malformed("the collection is empty");
  if (has_members(contents.type)) return check_names(words, "member", budget, budget.member_bytes);
  if (contents.type != Type::kHash) return {};
  std::vector<std::string_view> names(words.size() / 2);
  for (size_t i = 0; i < names.size(); ++i) names[i] = words[2 * i];
  return check_names(names, "field name", budget);
}

bool has_right_checksum(std::string_view payload, const Budget& budget) {
  if (payload.size() < kFooterBytes) return false;
  uint64_t checksum = 0;
  while (payload.size() > sizeof checksum) {
    const std::string_view chunk = payload.substr(0, std::min(payload.size() - sizeof checksum, limits::kMiB / 4));
    budget.step(chunk.size());
    checksum = crc64(chunk, checksum);
    payload.remove_prefix(chunk.size());
  }
  return checksum == Reader(payload).u64();
}

}  // namespace

std::string with_footer(std::string body, uint16_t version) {
  Writer(body).u16(version);
  Writer(body).u64(crc64(body));
  return body;
}

Result<void> check_checksum(std::string_view payload, const Budget& budget) {
  if (has_right_checksum(payload, budget)) return {};
  return fail(ErrorCode::kCorrupt, "DUMP payload version or checksum are wrong");
}

Result<Contents> decode_in_parts(std::string_view payload, size_t part_bytes, const TakePart& take) {
  if (payload.size() < kFooterBytes) return malformed("the value ends too early");
  const size_t footer = payload.size() - kFooterBytes;
  Budget budget{.limit = limits::kMaxStringBytes};  // Applies to each part, and to the groups of a stream.
  Input in(payload.substr(0, footer), budget);
  in.part_bytes = part_bytes;
  in.take = [&](const Contents& part) -> Result<void> {
    TRY(check_elements(part, budget));
    return take(part);
  };
  TRY(read_value(in, Reader(payload.substr(footer)).u16()));
  if (!in.rest().empty()) return malformed("bytes follow the value");
  TRY(in.end_element(/*are_last=*/true));
  return std::move(in.contents);
}

Result<Contents> decode(std::string_view payload, Budget& budget) {
  TRY(check_checksum(payload, budget));
  const size_t footer = payload.size() - kFooterBytes;
  Input in(payload.substr(0, footer), budget);
  TRY(read_value(in, Reader(payload.substr(footer)).u16()));
  if (!in.rest().empty()) return malformed("bytes follow the value");
  TRY(check_elements(in.contents, budget));
  return std::move(in.contents);
}

std::string encode(const Contents& contents) {
  using enum Encoding;
  constexpr Encoding kOfType[] = {kString, kHash, kList, kSet, kSortedSet, kStream2, kModule};
  const bool has_deadlines = !contents.deadlines.empty();
  const Encoding encoding = has_deadlines ? kExpiringHashOfValkey : kOfType[static_cast<size_t>(contents.type)];
  std::string out(1, static_cast<char>(encoding));
  if (encoding == kStream2) {
    put_stream(out, contents);
  } else if (encoding == kModule) {
    put_document(out, contents.words[0]);
  } else {
    size_t bytes = kFooterBytes + (1 + contents.words.size()) * (encoding == kSortedSet ? 16 : 8);
    for (const std::string_view word : contents.words) bytes += word.size();
    out.reserve(bytes);
    if (encoding != kString) put_length(out, contents.words.size() / (contents.type == Type::kHash ? 2 : 1));
    for (size_t i = 0; i < contents.words.size(); ++i) {
      put_string(out, contents.words[i]);
      if (encoding == kSortedSet) Writer(out).u64(std::bit_cast<uint64_t>(contents.scores[i]));
      if (has_deadlines && i % 2 == 1) Writer(out).i64(contents.deadlines[i / 2] != 0 ? contents.deadlines[i / 2] : -1);
    }
  }
  return with_footer(std::move(out), has_deadlines ? kFirstVersionOfValkey : kWrittenVersion);
}

}  // namespace mneme::kv::dump
