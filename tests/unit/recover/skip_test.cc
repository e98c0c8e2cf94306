// Tests the list of the commands that a recovery drops.
#include "core/node/recover/skip.h"

#include "core/node/recover/journal.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::node::recover;

TEST_CASE("a skipped entry lists the commands of all its clients, also after an interruption") {
  using Command = std::vector<std::string_view>;
  kv::BatchBuilder builder(kv::BatchHeader{.cluster_version = 4});
  builder.add({.flags = kv::kNextClient}, Command{"MSET", "a", "1", "b", "2"});
  builder.add({}, Command{"INCR", "c"});
  builder.add({.flags = kv::kNextClient, .database = 3}, Command{"XGROUP", "DESTROY", "s", "g"});
  std::vector payloads{std::make_shared<const std::string>(std::move(builder).finish())};
  SECTION("in one entry") {}
  SECTION("in parts") { payloads = kv::staged_entries(*payloads[0], 50); }

  const GroupId group(2);
  DropList list(group);
  LogIndex index;
  for (const bool is_fatal : {false, true})
    for (const auto& payload : payloads) {
      index = index.next();
      list.add({Term(1), index, raft::EntryKind::kData, payload}, is_fatal && payload == payloads.back());
    }
  const std::vector<DroppedCommand> expected{{group, index, 1, 0, "mset", {"a", "b"}},
                                             {group, index, 1, 0, "incr", {"c"}},
                                             {group, index, 2, 3, "xgroup|destroy", {"s"}}};
  CHECK(list.commands() == expected);

  Journal journal{.report = {.dropped = expected}};
  journal.identity.node = NodeId(1);
  journal.identity.incarnation = Incarnation(1);
  CHECK(decode_journal(encode_journal(journal)).value().report.dropped == expected);
}
