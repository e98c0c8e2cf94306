#include "core/kv/table/table.h"

#include <set>

#include "tests/test.h"
#include "tests/unit/kv/support.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;

TEST_CASE("the totals depend only on the contents, not on earlier changes") {
  Table a(new_engine());
  Table b(new_engine());
  for (int i = 0; i < 1000; ++i) a.put("k" + std::to_string(i), {Kind::kString, "v" + std::to_string(i), i % 3});
  for (int i = 1500; i-- > 0;) b.put("k" + std::to_string(i), {Kind::kNum, "1", 5});
  CHECK(a.totals().digest != b.totals().digest);
  for (int i = 1000; i < 1500; ++i) CHECK(b.erase("k" + std::to_string(i)));
  for (int i = 0; i < 1000; ++i) b.put("k" + std::to_string(i), {Kind::kString, "v" + std::to_string(i), 0});
  for (int i = 0; i < 1000; ++i) b.set_expiry("k" + std::to_string(i), i % 3);
  CHECK(a.totals().digest == b.totals().digest);
  CHECK((a.totals() == b.totals()));
  CHECK(a.totals().keys == 1000);
}

TEST_CASE("the digest distinguishes kinds, expiries, and bytes moved between key and value") {
  auto digest = [](std::string_view key, Value value) {
    Table table(new_engine());
    table.put(key, value);
    return table.totals().digest;
  };
  uint64_t base = digest("ab", {Kind::kString, "1", 0});
  CHECK(base != digest("ab", {Kind::kNum, "1", 0}));
  CHECK(base != digest("ab", {Kind::kString, "1", 1}));
  CHECK(base != digest("a", {Kind::kString, "b1", 0}));
  CHECK(base != digest("ab", {Kind::kString, "2", 0}));
}

TEST_CASE("put accepts a value that is a view into the same table") {
  Table table(new_engine());
  table.put("a", {Kind::kString, std::string(100, 'x'), 0});
  table.put("a", {Kind::kString, table.find("a")->bytes.substr(10, 20), 0});
  CHECK(table.find("a")->bytes == std::string(20, 'x'));
  for (int i = 0; i < 500; ++i) table.put("b" + std::to_string(i), *table.find("a"));
  CHECK(table.find("b499")->bytes == std::string(20, 'x'));
}

TEST_CASE("the totals count the keys with a time to live through changes, expiry, a split and clear()") {
  Table table(new_engine());
  auto has = [](const Table& one, size_t keys, uint64_t sum) {
    return one.totals().expiring == keys && one.totals().expiry_sum == sum;
  };
  // Slots: bar 5061, baz 4813, foo 12182.
  table.put("bar", {.expire_at_ms = 10});
  table.put("baz", {.expire_at_ms = 5});
  table.put("baz", {});
  table.put("foo", {});
  CHECK(has(table, 1, 10));
  table.set_expiry("foo", 300);
  table.set_expiry("baz", 200);
  CHECK(has(table, 3, 510));
  table.journal.commit();
  table.begin_entry(LogIndex(1), 10);
  CHECK(table.sweep(10) == 1);  // bar
  CHECK(has(table, 2, 500));
  Table upper(new_engine());
  table.split(8192, upper);
  CHECK(has(table, 1, 200));
  CHECK(has(upper, 1, 300));
  table.clear();
  CHECK(has(table, 0, 0));
}

TEST_CASE("fill() has the result and the price of set_field(), and frees everything if it is stopped") {
  const Type type = GENERATE(Type::kSet, Type::kSortedSet);
  const size_t count = GENERATE(0, 5, 129, 130, 10'000);
  std::string name, score;
  const auto field = [&](size_t i) {
    score = type == Type::kSet ? "" : fmt::format("{:08}", mix(~i) % 50);
    return FieldView{name = std::to_string(mix(i)), score};
  };
  const auto names_of = [&](Table& table) {
    const CollectionView view = *table.collection("k", type);
    std::vector<std::string_view> names;
    for (size_t rank = 0; rank < view.size(); ++rank)
      if (view.find(view.nth(rank).name)) names.push_back(view.nth(rank).name);
    return names;
  };
  Table filled(new_engine()), grown(new_engine());
  filled.fill("k", type, count, field);
  for (size_t i = 0; i < count; ++i) {
    const FieldView next = field(i);
    grown.set_field("k", type, next.name, next.value);
  }
  CHECK(filled.meter.priced() == grown.meter.priced());
  CHECK((filled.totals() == grown.totals()));
  CHECK(names_of(filled).size() == count);
  CHECK(names_of(filled) == names_of(grown));

  {
    const Meter::Attempt attempt(filled.meter, {.budget = {.bytes = 1'000'000}});
    CHECK_THROWS_AS(filled.fill("{k}2", type, 20'000, field), Meter::Stop);
  }
  grown.put("{k}2", {Kind::kString, "v"});
  for (Table* table : {&filled, &grown}) {
    table->journal.undo();
    table->cache()->heap().collect(PTRDIFF_MAX);
  }
  CHECK(filled.cache()->heap().bytes() == grown.cache()->heap().bytes());
}

TEST_CASE("a long value has the same digest, whether it was written, copied or renamed") {
  const std::string value(10'000, 'v');
  Table moved(new_engine()), written(new_engine());
  moved.put("{k}a", {Kind::kString, value});
  moved.set_expiry("{k}a", 5);
  moved.copy("{k}a", "{k}b", 0);
  moved.rename("{k}a", "{k}c");
  for (const char* key : {"{k}b", "{k}c"}) written.put(key, {Kind::kString, value, 5});
  CHECK((moved.totals() == written.totals()));
}
