#include "core/kv/pages/field_tree.h"

#include "core/kv/pages/item_sorter.h"
#include "tests/test.h"
#include "tests/unit/kv/support.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;

TEST_CASE("a tree agrees with a sorted array while it grows to three levels and shrinks to nothing", "[kv][tree]") {
  constexpr uint64_t kNames = 12'000;
  Heap heap;
  PageLedger ledger(heap);
  FieldTree tree(ledger);
  auto name_at = [&](size_t rank) {
    const TreePage& leaf = tree.page_at(rank);
    return leaf.items[rank].name();
  };
  std::vector<uint64_t> model;
  auto name_of = [](uint64_t id) { return fmt::format("{:05}", id); };
  size_t mistakes = 0;
  auto change = [&](uint64_t id, bool adds) {
    const std::string name = name_of(id);
    const FieldKey key{id / 100, name};  // equal numbers span several leaves
    const auto place = std::ranges::lower_bound(model, id);
    const auto rank = static_cast<size_t>(place - model.begin());
    const bool had = place != model.end() && *place == id;
    const TreePage& leaf = tree.page_for(key);
    mistakes += tree.lower_bound(key) != rank || leaf.has_at(leaf.place_of(key), key) != had;
    Field* old = tree.exchange(key, adds ? Field::make(heap, name, "") : nullptr);
    mistakes += (old != nullptr) != had || (adds && name_at(rank) != name);
    Field::release(heap, old);
    if (adds && !had) model.insert(place, id);
    if (!adds && had) model.erase(place);
  };
  for (uint64_t step = 0; step < 20'000; ++step) change(mix(step) % kNames, step % 5 != 0);
  REQUIRE(tree.size() == model.size());
  for (uint64_t step = 0; step < 300; ++step) {  // cuts a range out, and mostly puts it back
    const size_t begin = mix(step) % model.size();
    const size_t count = mix(~step) % (model.size() - begin) % (step % 10 == 0 ? 100 : kNames);
    const OwnedFieldKey from{model[begin] / 100, name_of(model[begin])};
    const OwnedFieldKey to{model[begin + count] / 100, name_of(model[begin + count]) + '\0'};
    TreePage subtree;
    tree.exchange_range(from.view(), to.view(), subtree);
    mistakes += subtree.count() != count + 1 || tree.lower_bound(to.view()) != begin;
    if (step % 10 != 0) tree.exchange_range(from.view(), to.view(), subtree);
    model.erase(model.begin() + static_cast<ptrdiff_t>(begin),
                model.begin() + static_cast<ptrdiff_t>(begin + subtree.count()));
    ledger.discard(std::move(subtree));
  }
  CHECK(uint64_t{tree.root.link.height} == 2);
  for (size_t rank = 0; rank < model.size(); ++rank) mistakes += name_at(rank) != name_of(model[rank]);
  for (uint64_t step = 0; !model.empty(); ++step) change(model[step % 3 == 0 ? 0 : mix(step) % model.size()], false);
  CHECK(mistakes == 0);
  CHECK(tree.size() == 0);
  ledger.discard(std::move(tree.root));
  CHECK(heap.bytes() == 0);
}

TEST_CASE("a sorter orders any number of runs, by names where numbers are equal or the highest", "[kv][tree]") {
  Heap heap;
  for (uint64_t count = 0; count < 200; ++count) {
    ItemSorter sorter(1 + count % 17);
    std::vector<std::pair<uint64_t, std::string>> expected;
    for (uint64_t nth = 0; nth < count; ++nth) {
      const uint64_t bits = mix(count * 1000 + nth);
      expected.emplace_back(bits % 2 == 0 ? bits : UINT64_MAX - bits % 3, std::to_string(bits));
      sorter.add({expected.back().first, Field::make(heap, expected.back().second, "")});
    }
    std::ranges::sort(expected);
    decltype(expected) taken;
    while (const auto item = sorter.take()) {
      taken.emplace_back(item->number, item->field->name());
      Field::release(heap, item->field);
    }
    REQUIRE(taken == expected);
  }
}
