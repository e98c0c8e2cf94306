// Tests how commands and their keys are found.
#include "core/kv/rows/command.h"
#include "tests/test.h"
#include "tests/unit/kv/support.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;

namespace {

Words keys_of(const CommandSpec& spec, const Words& words) {
  Words keys;
  for_each_key(spec, views(words), [&](std::string_view key) { keys.emplace_back(key); });
  return keys;
}

}  // namespace

TEST_CASE("flags of different enums do not overlap") {
  const auto check_each = [](auto... flags) {
    const auto count_in = [=](CommandFlags set) { return (int{set.has(flags)} + ...); };
    CHECK(((count_in(flags) == 1) && ...));
    CHECK(count_in((flags | ...)) == int{sizeof...(flags)});
  };
  check_each(kWrite, kBlocking, kLocal, kContainer, kReturnsValues, kMayExpire, kScript, kInternal, kInspects,
             kImmediate, kAwaitsReplicas);
}

TEST_CASE("combined flags have the highest of their cluster versions") {
  CHECK((kWrite | kFast).added_in() == kVersion2);
  CHECK((kVersion3 | kWrite | kVersion4).added_in() == kVersion4);
  CHECK((kVersion6 | kVersion3).added_in() == kVersion6);
}

TEST_CASE("a command table finds each of 400 rows") {
  Words names(400);
  std::vector<CommandSpec> rows(names.size());
  for (size_t i = 0; i < rows.size(); ++i) {
    names[i] = "command" + std::to_string(i);
    rows[i] = {.name = names[i], .arity = 1};
  }
  const CommandTable table({rows});
  CHECK(table.all().size() == rows.size());
  for (size_t i = 0; i < rows.size(); ++i) CHECK(table.find("COMMAND" + std::to_string(i)) == &rows[i]);
  CHECK(table.find("command400") == nullptr);
}

TEST_CASE("with kNumKeys, the keys are the arguments before the number and as many as it says after it") {
  const CommandSpec pop{.name = "lmpop", .arity = -3, .flags = kNumKeys, .first_key = 1, .last_key = 1, .key_step = 1};
  CHECK(keys_of(pop, {"LMPOP", "2", "a", "b", "LEFT"}) == Words{"a", "b"});
  CHECK(keys_of(pop, {"LMPOP", "2", "a", "b"}) == Words{"a", "b"});
  CommandSpec store = pop;
  store.last_key = 2;
  CHECK(keys_of(store, {"ZUNIONSTORE", "to", "1", "a", "WEIGHTS", "2"}) == Words{"to", "a"});
  for (const char* wrong : {"0", "-1", "3", "9223372036854775807", "x"})
    CHECK(keys_of(store, {"ZUNIONSTORE", "to", wrong, "a", "b"}) == Words{"to"});
}
