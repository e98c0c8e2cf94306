#include "sim/world/message_names.h"

#include "tests/test.h"

using mneme::sim::MessageNames;

TEST_CASE("names follow their bytes through segments that are split and joined", "[world]") {
  MessageNames names;
  names.announce("vote");
  names.sent(0, 10);
  names.sent(10, 5);
  names.announce("append");
  names.announce("commit");
  names.sent(15, 20);
  CHECK(names.of_first(16) == " (vote, append, commit)");
  names.arrived(4);
  CHECK(names.of_first(11) == " (vote)");
  names.arrived(6);
  CHECK(names.of_first(5).empty());
  names.arrived(24);
  CHECK(names.of_first(1) == " (append, commit)");
  names.arrived(1);
  CHECK(names.of_first(100).empty());
}
