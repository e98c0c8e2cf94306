// Reads a JSON document in its stored form: a collection of numbered *chunks*, so that a command loads and writes only
// those on its path. The name of a chunk is its number, as 8 big-endian bytes.
//
// Chunk 0 has the stored text (text.h) of the root. An array or object of more than Tuning::document_piece_bytes is
// *spread*: its members lie in *runs* of about that size, and a reference to the *directory* of these takes its place.
//
//   chunk 0   {"id":7,"log":^a3}            ^ is kReferenceMark
//   chunk 3   run 1, 120 members; run 2, 95 members
//   chunk 1   "start","step",...
//
//   directory   for each run: its number and its count of members as varints; in an object, then a u16 hash of the
//               name of each member
//   run         members with commas between them
//
// All functions charge the meter, so they may throw or suspend. Returned views are valid as long as the chunks are.
#pragma once

#include <functional>
#include <span>
#include <vector>

#include "core/kv/costs/meter.h"
#include "core/kv/json/text.h"

namespace mneme::kv {
class CollectionView;
}  // namespace mneme::kv

namespace mneme::kv::json {

inline constexpr uint64_t kRootChunk = 0;
[[nodiscard]] uint64_t directory_of(Text reference);

// An entry of a directory.
struct Run {
  uint64_t chunk = 0;
  uint64_t count = 0;
  std::string_view hashes;
  std::string_view entry;  // All encoded bytes of this entry.

  // Reads and removes the first entry of `directory`. Returns false at the end, or at malformed bytes.
  bool take(std::string_view& directory, bool is_object);
  static void append(std::string& directory, uint64_t chunk, std::span<const Member> members);
};

struct Child : Member {
  size_t ordinal = 0;  // The child's index in its container.
};

// The ordinals that lead from the root to a value. The type is a string because a short one needs no allocation.
using Location = std::u32string;

// A value that a path has selected.
struct Match {
  Text value;
  Location location;
};

// The matches, sorted by their locations: each follows those that contain it. May pause in a lane.
[[nodiscard]] std::vector<const Match*> in_document_order(std::span<const Match> matches, Meter& meter);

class Document {
 public:
  using FindChunk = std::function<std::string_view(uint64_t number)>;  // Returns an empty view for a missing chunk.

  // `rules` decide what the meter is charged (charges.h). print() charges the same under all rules.
  Document(FindChunk find, Meter& meter, const Rules& rules = kNewestRules)
      : find_(std::move(find)), meter_(meter), charges_(meter, rules) {}
  // The chunks must outlive the Document.
  Document(const CollectionView& chunks, Meter& meter, const Rules& rules = kNewestRules);
  explicit Document(Meter& meter);  // For compact texts, which have no chunks.

  Meter& meter() const { return meter_; }
  Charges& charges() const { return charges_; }
  std::string_view chunk(uint64_t number) const;
  Text root() const { return chunk(kRootChunk); }

  // A scalar has no children.
  size_t size(Text container) const;
  std::optional<Child> child(Text container, size_t ordinal) const;
  std::optional<Child> member(Text object, std::string_view quoted_name) const;
  // Visits the child with ordinal `first`, and then those whose ordinals the visitor returns. The ordinals must ascend;
  // kNoMore ends the visit.
  static constexpr size_t kNoMore = SIZE_MAX;
  void visit(Text container, size_t first, const std::function<size_t(const Child&)>& visitor) const;
  void for_each(Text container, const auto& visitor) const {
    visit(container, 0, [&](const Child& child) {
      visitor(child);
      return child.ordinal + 1;
    });
  }

  // Appends compact text.
  void print(Text value, std::string& out, size_t depth = 0) const;
  std::string printed(Text value) const;
  // Numbers are compared by their values, and the order of members does not count. Either may be compact text.
  enum class Integers : uint8_t { kEqualReals, kDifferFromReals };  // Says whether 1 equals 1.0.
  bool equal(Text a, Text b, Integers integers = Integers::kEqualReals, size_t depth = 0) const;

 private:
  Member take(std::string_view& members, bool have_names) const;
  bool take_run(std::string_view& directory, bool is_object, Run& run) const;

  FindChunk find_;
  Meter& meter_;
  mutable Charges charges_;
};

}  // namespace mneme::kv::json
