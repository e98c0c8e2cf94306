// How the pages of a large value's trees (core/kv/pages/field_tree.h) are stored. Numbers are varints unless noted.
//
// A page is a list of elements. It is stored in parts (core/storage/parts.h), and each part is a sequence of changes of
// that list. The first part fills the page, and each later one has what has changed between two saves:
//
//   insert    4 * place,     name and value as an entry (core/storage/entry.h)
//   replace   4 * place + 1, bytes of the old value that stay at its front, and at its end, length, the bytes between
//   erase     4 * place + 2
//
// A page whose parts have grown too many or too long is written whole, with a new number. A number is never used again,
// so one prefix tombstone drops a page, and no reader meets deleted elements.
//
// The elements of a leaf are fields. An inner page has one element for each child:
//
//   name    the child's lower bound: the number u64 and the name of a FieldKey. All zeros for the first child
//   value   a link: page number, parts, count, bytes, digest u64
//
// Page 0 is the directory, and has one part, which each save replaces: the highest page number so far; a bound on
// the size of a field; then for each tree its height and the link of its root.
#pragma once

#include <forward_list>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "core/kv/stored/field_key.h"
#include "core/kv/stored/totals.h"

namespace mneme::kv {

// What a parent knows of a page.
struct PageLink {
  ElementSums sums;  // The sums over all fields below the page.
  uint64_t number : 48 = 0;
  uint64_t parts : 8 = 0;
  uint64_t height : 8 = 0;  // 0 for a leaf. Not encoded, because it follows from the parent's height.

  bool operator==(const PageLink&) const = default;
  void encode(std::string& out) const;
  // Removes and returns the link at the front of `rest`. Returns nullopt if there is no valid one.
  static std::optional<PageLink> take(std::string_view& rest, uint64_t height);
};

struct PageDirectory {
  uint64_t last_page = 0;
  std::vector<PageLink> roots;
  uint32_t longest_field = 0;  // An upper bound on bytes_of_element() of each field.

  std::string encoded() const;
  static std::optional<PageDirectory> decode(std::string_view bytes);
};

void append_insertion(std::string& part, size_t place, FieldView element);
void append_replacement(std::string& part, size_t place, std::string_view old_value, std::string_view value);
void append_erasure(std::string& part, size_t place);

// The approximate size of a part in a run, apart from its changes.
inline constexpr size_t kPartOverheadBytes = 20;

// The elements of a page.
class StoredPage {
 public:
  // Returns false if the parts are malformed, or their elements have other sums than the link. The views point into
  // `parts`.
  [[nodiscard]] bool decode(std::span<const std::string> parts, const PageLink& link);

  std::vector<FieldView> elements;
  std::vector<PageLink> children;  // For an inner page, the decoded values of its elements.
  size_t bytes = 0;                // The size of the parts, with their overhead.

 private:
  bool apply_change(std::string_view& rest);

  std::forward_list<std::string> joined_;  // values that are made of several changes
};

}  // namespace mneme::kv
