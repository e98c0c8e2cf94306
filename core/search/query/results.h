// The hits of a search, as a shard sends them to the client's node. page.h has the reply to the client.
//
// Format; integers are little-endian, and a blob is a length u32 and so many bytes:
//
//   head   total u64, nearest u64, offset u64, count u64, number of hits u64, shows scores u8, shows content u8
//   hit    key blob, nearness blob, rank blob, score f64, number of fields u32; for each field: name blob, value blob
#pragma once

#include <deque>
#include <optional>
#include <string>

#include "core/base/bytes.h"
#include "core/base/error.h"

namespace mneme::search {

struct ResultsHead {
  static constexpr uint64_t kAll = UINT64_MAX;

  uint64_t total = 0;
  uint64_t nearest = kAll;  // only so many of the nearest hits of all shards count
  uint64_t offset = 0;      // among the hits
  uint64_t count = 0;
  bool shows_scores = false;
  bool shows_content = false;

  bool is_knn() const { return nearest != kAll; }
};

// A shard sends its hits in the order of their nearness if the search has KNN, and otherwise of their rank. Of equal
// ones, the lower key comes first.
template <class Text>
struct BasicHit {
  Text key;
  Text nearness;  // sorts as the distance of KNN does
  Text rank;      // sorts as the reply does
  double score = 0;
  uint32_t field_count = 0;
  Text fields;  // encoded
};
using HitView = BasicHit<std::string_view>;

// Collects hits in small blocks, so it needs hardly more memory than their bytes.
class ResultsWriter {
 public:
  static constexpr size_t kBytesOfHit = 24;   // The encoded size of a hit, without its texts.
  static constexpr size_t kBytesOfField = 8;  // The encoded size of a field, without its name and value.

  void add_hit(std::string_view key, std::string_view nearness, std::string_view rank, double score);
  void add_field(std::string_view name, std::string_view value);  // Adds a field to the last hit.

  size_t size() const;  // The size of the encoding.
  void append_to(std::string& out) const;

  ResultsHead head;

 private:
  std::deque<char> hits_;
  uint64_t count_ = 0;
  size_t field_count_at_ = 0;  // The offset of the last hit's number of fields.
  uint32_t field_count_ = 0;
};

class ResultsReader {
 public:
  explicit ResultsReader(std::string_view bytes);  // `bytes` must outlive this object.

  // Returns nullopt at the end, or at malformed bytes.
  std::optional<HitView> next();
  // Fails with kCorrupt if the bytes that were read so far are malformed.
  Result<void> check() const;

  ResultsHead head;

 private:
  std::string_view bytes_;
  Reader in_{bytes_};
  uint64_t left_ = 0;
};

[[nodiscard]] std::unexpected<Error> malformed_part();

}  // namespace mneme::search
