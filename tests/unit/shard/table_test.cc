// Compares Table with std::map, and checks that its copies are independent of each other.
#include "core/shard/table.h"

#include <map>
#include <string>

#include "core/store/ids.h"
#include "tests/test.h"
#include "tests/unit/shard/random.h"

using namespace mneme;
using namespace mneme::shard;

namespace {

using Strings = Table<GroupId, std::string>;
using Model = std::map<GroupId, std::string>;

void require_same(const Strings& table, const Model& model) {
  REQUIRE(table.size() == model.size());
  auto expected = model.begin();
  for (const auto& [id, value] : table) {
    REQUIRE(expected->first == id);
    REQUIRE(expected->second == value);
    ++expected;
  }
  REQUIRE(expected == model.end());
}

// Returns the entries that Table::for_changes_since() reports. Requires that it reports them sorted by id.
Model changes_between(const Strings& before, const Strings& after) {
  Model changed;
  after.for_changes_since(before, [&](GroupId id, const std::string& value) {
    REQUIRE((changed.empty() || changed.rbegin()->first < id));
    changed[id] = value;
  });
  return changed;
}

}  // namespace

TEST_CASE("a table agrees with std::map, and its copies keep their contents", "[shard]") {
  for (uint64_t seed = 1; seed <= 30; ++seed) {
    Random random(seed);
    Strings table;
    Model model;
    Strings copy;          // of `table`, renewed from time to time
    Model copy_model;      // what `copy` must contain
    Model set_since_copy;  // entries of `model` that were set since `copy` was made
    const uint64_t ids = 1 + random.below(500);
    for (int step = 0; step < 1500; ++step) {
      // A third of the ids are the size plus one: the next id if there are no gaps, as in the shard map.
      const GroupId id(random.one_in(3) ? model.size() + 1 : 1 + random.below(ids));
      std::string value = random.text(3);
      REQUIRE(table.contains(id) == model.contains(id));
      model[id] = set_since_copy[id] = value;
      table.set(id, std::move(value));
      REQUIRE(*table.find(id) == model[id]);
      if (!random.one_in(100)) continue;
      require_same(table, model);
      require_same(copy, copy_model);
      // An entry that has its old value again is no change.
      std::erase_if(set_since_copy, [&](const auto& entry) {
        const auto old = copy_model.find(entry.first);
        return old != copy_model.end() && old->second == entry.second;
      });
      REQUIRE(changes_between(copy, table) == set_since_copy);
      REQUIRE((copy == table) == set_since_copy.empty());
      copy = table;
      copy_model = model;
      set_since_copy.clear();
      REQUIRE(copy == table);
      REQUIRE(changes_between(copy, table).empty());
    }
  }
}

TEST_CASE("a copy of a table shares all values except the changed ones", "[shard]") {
  Strings table;
  for (uint64_t id = 1; id <= 10'000; ++id) table.set(GroupId(id), "x");
  Strings copy = table;
  copy.set(GroupId(5000), "y");
  size_t shared = 0;
  for (uint64_t id = 1; id <= 10'000; ++id) shared += copy.find(GroupId(id)) == table.find(GroupId(id)) ? 1 : 0;
  REQUIRE(shared == 9'999);
  REQUIRE(table.at(GroupId(5000)) == "x");
}
