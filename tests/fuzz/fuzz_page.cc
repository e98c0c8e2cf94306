// Fuzz target for what large values and long batches are made of: parts of pages, directories, and staged parts.
#include "core/kv/entries/staging.h"
#include "core/kv/stored/page_format.h"
#include "tests/fuzz/target.h"

using namespace mneme;
using namespace mneme::kv;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::vector<std::string> parts(2, std::string(data, data + size));
  StoredPage page, again;
  for (const uint64_t height : {1, 0}) (void)page.decode(parts, {.height = height});
  PageLink link;
  std::vector<std::string> whole(1);
  for (const FieldView element : page.elements) {
    append_insertion(whole[0], link.sums.count, element);
    link.sums += ElementSums::of(element.name, element.value);
  }
  fuzz::require(again.decode(whole, link), "a page that is written whole keeps its elements");
  if (const auto directory = PageDirectory::decode(parts[0]))
    fuzz::require(PageDirectory::decode(directory->encoded()).value().roots == directory->roots,
                  "a directory keeps its roots");
  StagedBatch staged;
  fuzz::require(staged.add(parts[0]) ? parts[0].ends_with(staged.bytes()) : staged.is_empty(),
                "a part is kept or dropped");
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  const PageLink link{{3, 100, 7}, 5, 2, 1};
  std::string leaf, child, inner, part;
  append_insertion(leaf, 0, {"a", std::string(48, 'v')});
  append_insertion(leaf, 1, {"b", ""});
  append_replacement(leaf, 0, std::string(48, 'v'), std::string(20, 'v') + "w" + std::string(20, 'v'));
  append_erasure(leaf, 1);
  link.encode(child);
  append_insertion(inner, 0, {"12345678", child});
  append_part(part, leaf, 0, 9);
  return {leaf, inner, part, PageDirectory{9, {link, link}}.encoded()};
}
