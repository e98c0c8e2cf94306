// The lengths and strings of which payloads consist. Errors are those of decode() (payload.h).
//
//   length   00nnnnnn
//            01nnnnnn nnnnnnnn
//            80 or 81, then 4 or 8 bytes, big-endian
//   string   a length, then so many bytes
//            c0, c1 or c2, then 1, 2 or 4 bytes, little-endian: the decimal text of this signed number
//            c3, the lengths after and before compression, then the output of LZF
#pragma once

#include "core/kv/commands/dump/payload.h"

namespace mneme::kv::dump {

void put_length(std::string& out, uint64_t length);
void put_string(std::string& out, std::string_view text);

[[nodiscard]] std::unexpected<Error> malformed(std::string_view why);
// `what` is a plural: "hash fields with a time to live".
[[nodiscard]] std::unexpected<Error> not_supported(std::string_view what);
// Fails if two names are equal, or if one exceeds `max_bytes`. `what` names them in the error, such as "member".
Result<void> check_names(Args names, std::string_view what, const Budget& budget = {},
                         size_t max_bytes = limits::kMaxKeyBytes);
Result<void> check_size(size_t bytes, size_t limit, std::string_view what);

// Takes bytes from the front, and fails at the end.
class ByteCursor {
 public:
  explicit ByteCursor(std::string_view bytes) : rest_(bytes) {}

  std::string_view rest() const { return rest_; }
  Result<std::string_view> bytes(uint64_t count);
  Result<uint8_t> byte() { return static_cast<uint8_t>(TRY(bytes(1))[0]); }
  // Numbers of 1 to 8 bytes.
  Result<uint64_t> big_endian(size_t count);
  Result<uint64_t> little_endian(size_t count);
  Result<int64_t> signed_little_endian(size_t count);
  Result<uint64_t> length() { return length_from(TRY(byte())); }
  Result<uint64_t> length_from(uint8_t first);  // Reads the rest of a length after its first byte.

 private:
  std::string_view rest_;
};

// Reads the value of a payload into `contents`.
class Input : public ByteCursor {
 public:
  Input(std::string_view bytes, Budget& budget) : ByteCursor(bytes), budget_(budget) {}

  Result<std::string_view> string();
  bool allows_deadlines() const { return budget_.allows_deadlines; }
  bool allows_documents() const { return budget_.allows_documents; }
  Meter* meter_for_parsing() const { return budget_.charges_parsing ? budget_.meter : nullptr; }
  // Call for each item that takes memory.
  Result<void> spend(size_t bytes);
  Result<void> spend_on_bytes(size_t bytes);  // For bytes that are not an item of their own.
  Result<void> add_word(std::string_view word) { return add_word(word, budget_.element_bytes); }
  Result<void> add_word(std::string_view word, size_t max_bytes);
  size_t max_entry_bytes() const { return budget_.entry_bytes; }  // The max size of a stream entry.

  // Call between two elements. If `take` is set, passes the words to it once they reach `part_bytes`, or if `are_last`.
  Result<void> end_element(bool are_last = false);
  // Both read a value that is a string. pass_string() passes it to `take` in chunks.
  Result<void> read_whole_string();
  Result<void> pass_string();

  Contents contents;
  // These two are set only by decode_in_parts().
  TakePart take;
  size_t part_bytes = 0;

 private:
  Result<std::string_view> decompress();
  Result<void> pass_chunk(std::string_view chunk);
  Result<void> pass_compressed();
  Result<void> charge(uint64_t& spent, uint64_t bytes) const;

  Budget& budget_;
};

}  // namespace mneme::kv::dump
