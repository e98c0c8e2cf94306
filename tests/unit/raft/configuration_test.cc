// Tests which membership changes are possible, which configurations may follow each other in a log, and how damaged
// bytes are decoded.
#include "core/raft/configuration.h"

#include "core/base/hash.h"
#include "core/raft/text.h"
#include "core/store/limits.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::raft;

namespace {

ReplicaId id(uint64_t node, uint32_t generation = 0) { return {ReplicaId(NodeId(node), generation)}; }

const Configuration kThree{.voters = {id(1), id(2), id(3)}};
const Configuration kWithLearner{.voters = {id(1), id(2), id(3)}, .learners = {id(4, 1)}, .generation = 1};

std::string after(const Configuration& now, const Change& change) {
  auto next = after_change(now, change);
  if (next) CHECK(illegal_step(now, *next) == std::nullopt);
  return next ? text_of(*next) : "";
}

}  // namespace

TEST_CASE("a split child begins with replicas of generation 1 on the nodes of its parent", "[raft]") {
  const Configuration parent{.voters = {id(2, 1), id(3, 1), id(1, 2)}, .learners = {id(4, 3)}, .generation = 3};
  const Configuration child = first_of_child(parent);
  CHECK(text_of(child) == "voters 1.1,2.1,3.1 learners 4.1");
  CHECK(child.generation == 1);
  CHECK(decode_configuration(encode(child)) == child);
}

TEST_CASE("a possible change leads to a legal configuration, and any other change is refused", "[raft]") {
  CHECK(after(kThree, {.add = {id(4, 1)}}) == "voters 1,2,3 learners 4.1");
  CHECK(after(kWithLearner, {.promote = {id(4, 1)}}) == "voters 1,2,3,4.1 outgoing 1,2,3");
  CHECK(after(kWithLearner, {.promote = {id(4, 1)}, .remove = {id(2)}}) == "voters 1,3,4.1 outgoing 1,2,3");
  CHECK(after(kWithLearner, {.remove = {id(4, 1)}}) == "voters 1,2,3");
  CHECK(after(kWithLearner, {.remove = {id(1)}}) == "voters 2,3 outgoing 1,2,3 learners 4.1");
  const Configuration joint = after_change(kWithLearner, {.promote = {id(4, 1)}}).value();
  CHECK(text_of(leave_joint(joint)) == "voters 1,2,3,4.1");
  CHECK(illegal_step(joint, leave_joint(joint)) == std::nullopt);

  CHECK(after(kThree, {}) == "");
  CHECK(after(kThree, {.add = {id(3, 1)}}) == "");                               // node 3 has a replica
  CHECK(after(kWithLearner, {.add = {id(5, 1)}}) == "");                         // generation 1 was used before
  CHECK(after(kThree, {.promote = {id(4, 1)}}) == "");                           // 4.1 is not a learner
  CHECK(after(kThree, {.remove = {id(4)}}) == "");                               // node 4 has no replica
  CHECK(after(kThree, {.remove = {id(1), id(2), id(3)}}) == "");                 // no voter is left
  CHECK(after(kWithLearner, {.add = {id(5, 2)}, .promote = {id(4, 1)}}) == "");  // changes learners and voters
  CHECK(after(kWithLearner, {.remove = {id(1), id(4, 1)}}) == "");               // changes learners and voters
}

TEST_CASE("a configuration may not follow another one if a step between them is missing", "[raft]") {
  auto with = [](std::vector<ReplicaId> voters, std::vector<ReplicaId> outgoing = {},
                 std::vector<ReplicaId> learners = {}, uint32_t generation = 1) {
    return Configuration{voters, outgoing, learners, generation};
  };
  const Configuration joint = with({id(1), id(2), id(3), id(4, 1)}, {id(1), id(2), id(3)});
  CHECK(illegal_step(kWithLearner, joint) == std::nullopt);
  CHECK(illegal_step(kThree, with({id(1), id(2), id(3), id(4, 1)})));          // the joint configuration is missing
  CHECK(illegal_step(kThree, joint));                                          // 4.1 was not a learner before
  CHECK(illegal_step(kWithLearner, with({id(1), id(4, 1)}, {id(1), id(2)})));  // wrong outgoing voters
  CHECK(illegal_step(joint, kThree));                                          // a joint configuration cannot be undone
  CHECK(illegal_step(joint, with({id(1), id(2), id(4, 1)})));  // other voters than the joint configuration
  CHECK(illegal_step(joint, with({id(1)}, {id(1), id(2), id(3), id(4, 1)})));      // two joint configurations in a row
  CHECK(illegal_step(kWithLearner, kThree));                                       // the generation decreases
  CHECK(illegal_step(kWithLearner, with({id(1), id(2)}, {id(1), id(2), id(3)})));  // the learner is missing
  CHECK(illegal_step(kThree, with({id(1), id(2), id(3)}, {}, {id(4, 1)}, 0)));     // the generation is too low
}

TEST_CASE("a decoded configuration equals the encoded one, and malformed ones are refused", "[raft]") {
  const Configuration joint = after_change(kWithLearner, {.promote = {id(4, 1)}, .remove = {id(2)}}).value();
  for (const Configuration& c : {kThree, kWithLearner, joint}) {
    const std::string bytes = encode(c);
    auto decoded = decode_configuration(bytes);
    REQUIRE(decoded);
    CHECK(*decoded == c);
    for (size_t size = 0; size < bytes.size(); ++size) CHECK_FALSE(decode_configuration(bytes.substr(0, size)));
    CHECK_FALSE(decode_configuration(bytes + 'x'));
  }
  CHECK_FALSE(decode_configuration(encode(Configuration{})));
  CHECK_FALSE(decode_configuration(encode({.voters = {id(2), id(1)}})));
  CHECK_FALSE(decode_configuration(encode({.voters = {id(1), id(1)}})));
  CHECK_FALSE(decode_configuration(encode({.voters = {id(0)}})));
  CHECK_FALSE(decode_configuration(encode({.voters = {id(1, 1)}})));
  CHECK_FALSE(decode_configuration(encode({.voters = {id(1)}, .learners = {id(1)}})));
  std::string newer = encode(kThree);
  newer[0] = 2;
  auto refused = decode_configuration(newer);
  REQUIRE_FALSE(refused);
  CHECK(refused.error().code == ErrorCode::kUnsupported);

  // Damaged bytes give an error, or a configuration that encodes to the same bytes.
  uint64_t state = 7;
  auto random = [&] { return mix(state += 0x9e3779b97f4a7c15u); };
  for (int round = 0; round < 20'000; ++round) {
    std::string bytes = encode(round % 2 ? joint : kWithLearner);
    for (uint64_t n = random() % 4; n > 0; --n) bytes[random() % bytes.size()] = static_cast<char>(random() % 5);
    if (random() % 8 == 0) bytes.resize(random() % 64);
    if (auto decoded = decode_configuration(bytes)) CHECK(encode(*decoded) == bytes);
  }
}
