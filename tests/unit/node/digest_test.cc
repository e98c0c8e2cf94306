// Tests how the odd replica of a group is found (core/service/monitoring/digest_comparison.h).
#include <fmt/format.h>

#include "core/service/monitoring/digest_comparison.h"
#include "tests/test.h"

using namespace mneme;

namespace {

using Marks = std::vector<std::pair<uint64_t, uint64_t>>;  // index, digest

// The replicas are on nodes 1, 2...
node::GroupDigests digests_of(const std::vector<Marks>& replicas) {
  node::GroupDigests group;
  for (size_t i = 0; i < replicas.size(); ++i)
    for (const auto& [index, digest] : replicas[i]) group[NodeId(i + 1)][LogIndex(index)] = digest;
  return group;
}

// Returns the index at which node 1 is outvoted, or 0 if it is not.
uint64_t first_outvoted_at(const std::vector<Marks>& replicas, const std::vector<uint64_t>& voters,
                           const std::vector<uint64_t>& outgoing = {}) {
  raft::Configuration configuration;
  for (const uint64_t node : voters) configuration.voters.emplace_back(NodeId(node), 1);
  for (const uint64_t node : outgoing) configuration.outgoing.emplace_back(NodeId(node), 1);
  return node::outvoted_at(NodeId(1), digests_of(replicas), configuration).value_or(LogIndex()).value;
}

std::string verdict_on(const std::vector<Marks>& replicas) {
  const auto [compared, mismatch] = node::compare_digests(digests_of(replicas));
  if (!mismatch) return fmt::format("{} agree", compared.size());
  std::string text = fmt::format("{} at {}:", mismatch->has_majority ? "odd" : "undecided", mismatch->index.value);
  for (const NodeId node : mismatch->odd) text += fmt::format(" n{}", node.value);
  return text;
}

}  // namespace

TEST_CASE("replicas are compared only at equal indexes", "[digests]") {
  CHECK(verdict_on({{{70, 1}}, {{71, 2}}}) == "0 agree");
  CHECK(verdict_on({{{64, 9}, {70, 1}}, {{64, 9}, {71, 2}}, {{5, 3}}}) == "2 agree");
}

TEST_CASE("a difference that was overwritten is no mismatch", "[digests]") {
  CHECK(verdict_on({{{64, 1}, {70, 5}}, {{64, 2}, {70, 5}}}) == "2 agree");
}

TEST_CASE("only a majority makes a replica the odd one", "[digests]") {
  CHECK(verdict_on({{{70, 1}}, {{70, 2}}, {{70, 1}}}) == "odd at 70: n2");
  CHECK(verdict_on({{{70, 1}}, {{70, 2}}}) == "undecided at 70: n1 n2");
  CHECK(verdict_on({{{70, 1}}, {{70, 2}}, {{70, 3}}}) == "undecided at 70: n1 n2 n3");
}

TEST_CASE("a replica that lags neither hides a mismatch nor loses its say", "[digests]") {
  CHECK(verdict_on({{{64, 9}, {70, 1}}, {{64, 9}, {70, 2}}, {{64, 9}}}) == "undecided at 70: n1 n2");
  CHECK(verdict_on({{{64, 8}, {70, 1}}, {{64, 9}, {70, 2}}, {{64, 9}}}) == "odd at 64: n1");
}

TEST_CASE("only a majority of all voters outvotes a replica", "[digests]") {
  const std::vector<Marks> three{{{70, 1}}, {{70, 2}}, {{70, 2}}};
  CHECK(first_outvoted_at(three, {1, 2, 3}) == 70);
  CHECK(first_outvoted_at(three, {2, 3, 4}) == 70);       // node 1 is a learner
  CHECK(first_outvoted_at(three, {1, 2, 3, 4, 5}) == 0);  // two voters are silent
  CHECK(first_outvoted_at(three, {1, 2, 4}) == 0);        // node 3 is a learner
  // A majority in only one half of the joint configuration.
  CHECK(first_outvoted_at(three, {1, 2, 3}, {1, 2, 4}) == 0);
  CHECK(first_outvoted_at({{{70, 1}}, {{70, 2}}, {{70, 1}}}, {1, 2, 3}) == 0);
  CHECK(first_outvoted_at({{{70, 1}}, {{70, 2}}, {{70, 3}}}, {1, 2, 3}) == 0);
  CHECK(first_outvoted_at({{{70, 1}}, {{70, 1}}, {{70, 2}}, {{70, 2}}, {{70, 2}}}, {1, 2, 3, 4, 5}) == 70);
}

TEST_CASE("a majority outvotes a replica only at one index, unless they agree later", "[digests]") {
  CHECK(first_outvoted_at({{{64, 1}, {70, 1}}, {{64, 2}}, {{70, 2}}}, {1, 2, 3}) == 0);
  CHECK(first_outvoted_at({{{64, 1}, {70, 5}}, {{64, 2}, {70, 6}}, {{64, 2}}}, {1, 2, 3}) == 64);
  CHECK(first_outvoted_at({{{64, 1}, {70, 5}}, {{64, 2}, {70, 5}}, {{64, 2}}}, {1, 2, 3}) == 0);
}
