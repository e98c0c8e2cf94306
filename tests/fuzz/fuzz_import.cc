// Fuzz target for what an import reads from its source and from its marker. Each parser gets each input.
#include <iterator>
#include <sstream>

#include "cmd/store/import/replica/hold.h"
#include "cmd/store/import/replica/marker.h"
#include "cmd/store/import/replica/server_state.h"
#include "cmd/store/import/replica/stale_keys.h"
#include "tests/fuzz/target.h"
#include "tests/unit/kv/payloads.h"

namespace dump = mneme::kv::dump;
using namespace mneme::cmd::importing;
using mneme::fuzz::require;

namespace {

void as_write(const std::string& input) {
  static const WriteParser parser;
  std::istringstream in(input);
  const std::vector<std::string> words{std::istream_iterator<std::string>(in), {}};
  if (words.empty()) return;
  const Write write = parser.parse(words);
  require(write.spec != nullptr || !write.refusal.empty(), "an unknown command has a reason");
  StaleKeys stale;
  require(stale.admit(write), "only a fetched key holds a write back");
  if (stale.empty()) return;
  for (const KeyName& key : stale.names()) stale.note_fetched(key, {0, 0});
  require(!stale.admit(write), "a fetched key does not get a write twice");
  stale.advance(0);
  require(stale.empty(), "the keys are in step again");
}

void as_payload(const std::string& payload) {
  dump::Budget budget{.limit = mneme::limits::kMiB};
  auto before = dump::decode(payload, budget);
  if (!before || before->deadlines.empty()) return;
  std::vector<std::string> command{"RESTORE", "k", "0", payload};
  hold_time(command);
  for (int64_t& deadline : before->deadlines) deadline = deadline == 0 ? 0 : held_time(deadline);
  require(command[3] == dump::encode(*before), "only the times of fields have changed");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string input(data, data + size);
  as_write(input);
  as_payload(dump::with_footer(input, 12));
  as_payload(dump::with_footer(input, dump::kFirstVersionOfValkey));
  const Marker marker = Marker::decode(input);
  require(Marker::decode(marker.encode()) == marker, "a marker is read as it was written");
  for (const ServerState::Replica& replica : ServerState::parse(parse_info(input)).replicas)
    require(replica.address.port != 0, "an import is no replica");
  require(has_other_slots(input, {0, 1, 5}) || has_other_slots(input, {0, 1}) || !input.contains(" myself,master"),
          "a master has only one set of slots");
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  require(Marker::decode("7 120 3 0 abc").position == Position{"abc", 120, 3}, "a released marker has its position");
  std::vector<std::string> inputs = mneme::kv::testing::sample_bodies();
  inputs.insert(inputs.end(),
                {"XADD s KEEPREF NOMKSTREAM MAXLEN = 1 LIMIT 50 1-0 f v", "SET k v IFNE x PXAT 5", "BITOP DIFF d a b",
                 "HSETEX h FIELDS 1 f v PXAT 5", "HPEXPIREAT h 5 FIELDS 1 f XX", "MSETEX 1 k v PX 5", "COPY a b DB 1",
                 "SORT a BY w* ALPHA STORE b", "SETRANGE k 400000000 x", "MOVE k 1", "SWAPDB 0 1",
                 "JSON.MSET a $ 1 b .c[0] 2", "JSON.MERGE k $['a'] null", "JSON.ARRINSERT k $ -1 0", "JSON.DEL k a",
                 "role:slave\r\nmaster_port:1\r\nslave0:ip=a,port=1,state=online,lag=0\r\nslave1:ip=a,port=-1\r\n",
                 "id a:1@2 myself,master - 0 0 1 connected 0-1 5 [5->-id]\n",
                 Marker{1, {"abc", 2, 3}, 4, true, {"app"}, {{"a", 1}}, {{1, "k"}}}.encode()});
  return inputs;
}
