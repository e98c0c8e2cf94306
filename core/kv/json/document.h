// Reads a JSON document in its stored form: a collection of numbered *pieces*, so that a command loads and writes only
// those on its path. The name of a piece is its number, as 8 bytes with the highest first.
//
// Piece 0 has the stored text (text.h) of the root. An array or object of more than Tuning::document_piece_bytes is
// *spread*: its members lie in *runs* of about that size, and a reference to the *directory* of these takes its place.
//
//   piece 0   {"id":7,"log":^a3}            ^ is kReferenceMark
//   piece 3   run 1, 120 members; run 2, 95 members
//   piece 1   "start","step",...
//
//   directory   for each run: its number and its count of members as varints; in an object, then a hash u16 of each
//   name run         members with commas between them
//
// All functions tell the meter, so they may throw or suspend. Views are valid as long as those of the pieces.
#pragma once

#include <functional>
#include <span>
#include <vector>

#include "core/kv/json/text.h"
#include "core/kv/meter.h"

namespace mneme::kv {
class CollectionView;
}  // namespace mneme::kv

namespace mneme::kv::json {

inline constexpr uint64_t kRootPiece = 0;
[[nodiscard]] uint64_t directory_of(Text reference);

// An entry of a directory.
struct Run {
  uint64_t piece = 0;
  uint64_t count = 0;
  std::string_view hashes;
  std::string_view entry;  // all bytes of it

  // False at the end, or at malformed bytes.
  bool take(std::string_view& directory, bool is_object);
  static void append(std::string& directory, uint64_t piece, std::span<const Member> members);
};

struct Child : Member {
  size_t ordinal = 0;  // its place in its container
};

// The ordinals that lead from the root to a value. A short string needs no allocation.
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
  using FindPiece = std::function<std::string_view(uint64_t number)>;  // empty: there is none

  // `rules` say what the meter gets (charges.h). print() charges the same by all of them.
  Document(FindPiece find, Meter& meter, const Rules& rules = kNewestRules)
      : find_(std::move(find)), meter_(meter), charges_(meter, rules) {}
  Document(const CollectionView& pieces, Meter& meter, const Rules& rules = kNewestRules);  // `pieces` outlive it
  explicit Document(Meter& meter);  // for compact texts, which need no pieces

  Meter& meter() const { return meter_; }
  Charges& charges() const { return charges_; }
  std::string_view piece(uint64_t number) const;
  Text root() const { return piece(kRootPiece); }

  // A scalar has no children.
  size_t size(Text container) const;
  std::optional<Child> child(Text container, size_t ordinal) const;
  std::optional<Child> member(Text object, std::string_view quoted_name) const;
  // Visits the child `first`, and then those whose ordinals the visitor returns. These ascend; kNoMore ends the visit.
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
  enum class Integers : uint8_t { kEqualReals, kDifferFromReals };  // 1 and 1.0
  bool equal(Text a, Text b, Integers integers = Integers::kEqualReals, size_t depth = 0) const;

 private:
  Member take(std::string_view& members, bool have_names) const;
  bool take_run(std::string_view& directory, bool is_object, Run& run) const;

  FindPiece find_;
  Meter& meter_;
  mutable Charges charges_;
};

}  // namespace mneme::kv::json
