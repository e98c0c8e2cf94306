#include "core/backup/rdb/reader.h"

#include <fmt/format.h>

#include <utility>

#include "core/backup/rdb/format.h"
#include "core/base/bytes.h"
#include "core/base/printable.h"
#include "core/base/text.h"
#include "core/kv/commands/dump/checksum.h"
#include "core/kv/commands/dump/primitives.h"

namespace mneme::backup::rdb {

namespace {

using kv::dump::Encoding;

constexpr uint16_t kFirstVersionWithChecksum = 5;
constexpr uint16_t kLastVersionOfRedis = 14;

// Returns the fields of a value, one letter each, or an empty string if the encoding is unknown.
//
//   s  a string    l  a length    8  eight bytes    t  a score as text    m  the items of a module
//   (...)  a length, and so many times the fields within    a  an array of Redis 8.8
std::string_view shape_of(Encoding encoding, uint16_t version) {
  using enum Encoding;
  const bool is_of_valkey = version >= kv::dump::kFirstVersionOfValkey;
  if (is_of_valkey && encoding > kExpiringHashOfValkey) return {};
  if (std::to_underlying(encoding) == kArrayOfRedis) return "a";
  switch (encoding) {
    case kString:
    case kListZiplist:
    case kSetIntset:
    case kSortedSetZiplist:
    case kHashZiplist:
    case kHashListpack:
    case kSortedSetListpack:
    case kSetListpack: return "s";
    case kList:
    case kSet:
    case kListOfZiplists: return "(s)";
    case kSortedSetText: return "(st)";
    case kHash: return "(ss)";
    case kSortedSet: return "(s8)";
    case kModule: return "lm";
    case kListOfNodes: return "(ls)";
    case kExpiringHashOfValkey: return is_of_valkey ? "(ss8)" : "";
    case kExpiringHash: return "8(lss)";
    case kExpiringHashListpack: return "8s";
    // As in stream_format.h: nodes, extent, groups with their pending entries and consumers, producers.
    case kStream1: return "(ss)lll(sll(888l)(s8(88)))";
    case kStream2: return "(ss)llllllll(slll(888l)(s8(88)))";
    case kStream3: return "(ss)llllllll(slll(888l)(s88(88)))";
    case kStream4: return "(ss)llllllll(slll(888l)(s88(88)))ll(s(sll))ll";
    case kStream5: return "(ss)llllllll(slll(888l)(s88(88))(88))ll(s(sll))ll";
  }
  return {};
}

// Takes the fields up to the parenthesis that closes an open one.
std::string_view take_repeated(std::string_view& shape) {
  size_t end = 0;
  for (int depth = 1; depth > 0; ++end) depth += shape[end] == '(' ? 1 : shape[end] == ')' ? -1 : 0;
  return std::exchange(shape, shape.substr(end)).substr(0, end - 1);
}

class FileReader {
 public:
  FileReader(ByteStream& in, const FileVisitor& visitor) : in_(in), visitor_(visitor) {
    in_.tap = [this](std::string_view bytes) {
      file_checksum_ = kv::dump::crc64(bytes, file_checksum_);
      return is_in_value_ ? pass(bytes) : Result<void>();
    };
  }
  ~FileReader() { in_.tap = nullptr; }
  FileReader(const FileReader&) = delete;
  FileReader& operator=(const FileReader&) = delete;

  Result<void> read() {
    TRY(read_header());
    for (;;) {
      const auto opcode = static_cast<Opcode>(TRY(number(1)));
      if (opcode == Opcode::kEnd) break;
      TRY(read_record(opcode));
    }
    TRY(in_.flush());
    const uint64_t stored = version_ >= kFirstVersionWithChecksum ? TRY(number(8)) : 0;
    if (stored == 0 || stored == file_checksum_) return {};
    return fail(ErrorCode::kCorrupt, "the data does not match its checksum");
  }

 private:
  Result<uint64_t> number(size_t bytes) { return kv::dump::ByteCursor(TRY(in_.take(bytes))).little_endian(bytes); }
  Result<uint64_t> length() { return length_from(static_cast<uint8_t>(TRY(number(1)))); }
  Result<uint64_t> length_from(uint8_t first) {
    if (first > 0x81) return fail(ErrorCode::kCorrupt, "a length has an unknown form");
    const size_t more = first < 0x40 ? 0 : first < 0x80 ? 1 : first == 0x80 ? 4 : 8;
    return kv::dump::ByteCursor(TRY(in_.take(more))).length_from(first);
  }

  // Returns the number of bytes that follow. If these are not the plain text, `head` gets the bytes before them.
  Result<uint64_t> begin_string(std::string& head) {
    const auto first = static_cast<uint8_t>(TRY(number(1)));
    if (first < 0xc0 || first > 0xc3) return length_from(first);
    head += static_cast<char>(first);
    if (first != 0xc3) return 1U << (first - 0xc0);
    const uint64_t compressed = TRY(length());
    kv::dump::put_length(head, compressed);
    kv::dump::put_length(head, TRY(length()));
    return compressed;
  }

  Result<std::string> text() {
    std::string encoded;
    const uint64_t size = TRY(begin_string(encoded));
    TRY(kv::dump::check_size(size, limits::kMaxValueBytes, "name"));
    if (encoded.empty()) return std::string(TRY(in_.take(size)));
    encoded += TRY(in_.take(size));
    kv::dump::Budget budget{.limit = limits::kMaxValueBytes};
    kv::dump::Input decoder(encoded, budget);
    return std::string(TRY(decoder.string()));
  }

  Result<void> skip_module_items() {
    constexpr std::string_view kItems = " ll48s";  // Indexed by the item's kind. Kind 0 ends the items.
    for (;;) {
      const uint64_t kind = TRY(length());
      if (kind == 0) return {};
      if (kind >= kItems.size()) return fail(ErrorCode::kCorrupt, "the data of a module is malformed");
      TRY(skip_field(kItems[kind]));
    }
  }

  // The number of elements; 1 and the next index, or 0; for each element its index, its kind and its value.
  Result<void> skip_array() {
    constexpr std::string_view kValues = "s88s";  // Indexed by the element's kind.
    uint64_t left = TRY(length());
    TRY(skip("(l)"));
    for (; left > 0; --left) {
      TRY(length());
      const uint64_t kind = TRY(length());
      if (kind >= kValues.size()) return fail(ErrorCode::kCorrupt, "an array is malformed");
      TRY(skip_field(kValues[kind]));
    }
    return {};
  }

  Result<void> skip_field(char letter) {
    std::string head;
    switch (letter) {
      case 's': return in_.skip(TRY(begin_string(head)));
      case 'l': TRY(length()); return {};
      case 'm': return skip_module_items();
      case 'a': return skip_array();
      case 't': {
        const uint64_t size = TRY(number(1));
        return in_.skip(size < 0xfd ? size : 0);
      }
      default: return in_.skip(static_cast<uint64_t>(letter - '0'));
    }
  }

  Result<void> skip(std::string_view shape) {
    while (!shape.empty()) {
      const char letter = std::exchange(shape, shape.substr(1)).front();
      if (letter != '(') {
        TRY(skip_field(letter));
        continue;
      }
      const std::string_view repeated = take_repeated(shape);
      for (uint64_t left = TRY(length()); left > 0; --left) TRY(skip(repeated));
    }
    return {};
  }

  Result<void> read_header() {
    const std::string_view header = TRY(in_.take(9));
    const bool is_of_valkey = header.starts_with("VALKEY");
    const auto version = whole_number<uint16_t>(header.substr(is_of_valkey ? 6 : 5));
    if (!begins_rdb_file(header) || !version) return fail(ErrorCode::kCorrupt, "this is no RDB file");
    version_ = *version;
    if (is_of_valkey ? version_ == kv::dump::kFirstVersionOfValkey : version_ >= 1 && version_ <= kLastVersionOfRedis)
      return {};
    return fail(
        ErrorCode::kUnsupported,
        fmt::format("RDB version {} is unknown; load the file into its server, and import from there", version_));
  }

  Result<void> read_record(Opcode opcode) {
    switch (opcode) {
      case Opcode::kSlotSizes: return skip("lll");
      case Opcode::kLibrary: visitor_.library(TRY(text())); return {};
      case Opcode::kModuleData: return skip("lm");
      case Opcode::kIdleTime: return skip("l");
      case Opcode::kFrequency: return skip("1");
      case Opcode::kRemark: return read_remark();
      case Opcode::kDatabaseSizes: return skip("ll");
      case Opcode::kExpiryMs: expire_at_ms_ = TRY(number(8)); return {};
      case Opcode::kExpirySeconds: expire_at_ms_ = 1000 * TRY(number(4)); return {};
      case Opcode::kDatabase: database_ = TRY(length()); return {};
      default: return read_key(static_cast<Encoding>(opcode));
    }
  }

  Result<void> read_remark() {
    const std::string name = TRY(text());
    if (name != "aof-base" && name != "aof-preamble") return skip("s");
    if (TRY(text()) == "1") visitor_.commands_follow();
    return {};
  }

  Result<void> read_key(Encoding encoding) {
    const std::string_view shape = shape_of(encoding, version_);
    if (shape.empty())
      return fail(ErrorCode::kUnsupported, fmt::format("type {} of RDB version {} is unknown; if the file is not "
                                                       "damaged, load it into its server, and import from there",
                                                       std::to_underlying(encoding), version_));
    FileKey key{database_, TRY(text()), std::exchange(expire_at_ms_, std::nullopt)};
    if (const Result<void> read = visitor_.payload ? pass_value(encoding, shape) : skip(shape); !read)
      return fail(read.error().code,
                  fmt::format("{}, in the key '{}'", read.error().message, printable(key.name, 200)));
    return visitor_.key(std::move(key));
  }

  Result<void> pass(std::string_view chunk) {
    payload_checksum_ = kv::dump::crc64(chunk, payload_checksum_);
    return visitor_.payload(chunk);
  }

  Result<void> pass_value(Encoding encoding, std::string_view shape) {
    TRY(in_.flush());
    payload_checksum_ = 0;
    TRY(pass(std::string(1, static_cast<char>(encoding))));
    is_in_value_ = true;
    TRY(skip(shape));
    TRY(in_.flush());
    is_in_value_ = false;
    std::string footer;
    Writer(footer).u16(version_);
    Writer(footer).u64(kv::dump::crc64(footer, payload_checksum_));
    return visitor_.payload(footer);
  }

  ByteStream& in_;
  const FileVisitor& visitor_;
  uint16_t version_ = 0;
  uint64_t database_ = 0;
  std::optional<int64_t> expire_at_ms_;  // Applies to the next key.
  uint64_t file_checksum_ = 0;
  uint64_t payload_checksum_ = 0;
  bool is_in_value_ = false;
};

}  // namespace

Result<void> read(ByteStream& in, const FileVisitor& visitor) {
  TRY(in.flush());
  return FileReader(in, visitor).read();
}

}  // namespace mneme::backup::rdb
