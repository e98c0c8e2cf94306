// Tests how the undeclared keys of a script travel in its reply.
#include "core/kv/effects/script_reads.h"

#include <random>

#include "tests/test.h"

using namespace mneme;
using namespace mneme::kv;

TEST_CASE("a script's reply and its undeclared keys come apart again, and no cut reply crashes the reader", "[kv]") {
  const std::string replies[] = {"$-1\r\n", ":1\r\n", "*3\r\n+READS\r\n*0\r\n:1\r\n"};
  const std::string_view declared[] = {"*"};
  std::mt19937 random(1);  // NOLINT(cert-msc32-c,cert-msc51-cpp): the test repeats
  for (int round = 0; round < 500; ++round) {
    ScriptReads reads(declared);
    std::set<std::string> expected;
    for (auto left = random() % 6; left > 0; --left) {
      std::string key(random() % 4, ' ');
      for (char& c : key) c = "*$\r\n1"[random() % 5];
      const std::string_view words[] = {"get", key};
      reads.note(*store_commands().find("get"), words);
      if (key != declared[0]) expected.insert(key);
    }
    const std::string& own = replies[random() % std::size(replies)];
    std::string reply = own;
    reads.wrap_reply(0, reply);
    std::string cut = reply.substr(0, random() % reply.size());
    CHECK(take_script_reads(reply) == std::vector(expected.begin(), expected.end()));
    CHECK(reply == own);
    if (const auto keys = take_script_reads(cut)) CHECK((keys->empty() || keys->size() == expected.size()));
  }
}
