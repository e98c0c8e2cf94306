#include "core/service/routing/fetched_read.h"

#include <algorithm>
#include <map>

#include "core/service/transactions/unlocking.h"

namespace mneme::node {

using replica::Outcome;
using replica::Request;

namespace {

// An internal read that goes where `other` does.
Request beside(const Request& other, std::initializer_list<std::string_view> words) {
  Request request(*kv::store_commands().find(*words.begin()), words, {.database = other.meta.database});
  request.slot = other.slot;
  request.group = other.group;
  return request;
}

}  // namespace

FetchedRead::FetchedRead(Requests reads, const shard::Map& map) : reads_(reads) {
  for (Request* read : reads) {
    read->settle(Outcome::kPending, {});
    if (way_of({&read, 1}, map) == Wave::Way::kBatches) {
      parts_.push_back(read);
      continue;
    }
    Scatter& scatter =
        is_listing() ? scatters_.emplace_back(*read, map) : scatters_.emplace_back(*read, map.slot_rules(), &map);
    for (Request& part : scatter.parts()) parts_.push_back(&part);
  }

  std::map<std::pair<GroupId, uint8_t>, Request*> tokens;
  for (const Request* part : parts_) {
    Request*& token = tokens[{group_of(*part, map), part->meta.database}];
    if (token == nullptr)
      token = &tokens_.emplace_back(beside(*part, {is_listing() ? "mneme.unaltered" : "mneme.watch"}));
    if (is_listing() && part->spec->is(kv::kReturnsAnyValue)) token->words.emplace_back("values");
    kv::for_each_key(*part->spec, part->args(), [&](std::string_view key) { token->words.push_back(key); });
  }
}

std::vector<Request*> FetchedRead::first_round() {
  std::vector<Request*> requests;
  requests.reserve(tokens_.size() + parts_.size());
  for (Request& token : tokens_) requests.push_back(&token);
  requests.insert(requests.end(), parts_.begin(), parts_.end());
  return requests;
}

FetchedRead::Result FetchedRead::result_of(const Request& request) {
  if (request.outcome != Outcome::kDone || request.refusal.is(kv::Refusal::kWrongShard)) return Result::kFailed;
  return request.is_deferred() || request.refusal.is_blocker() ? Result::kChanged : Result::kDone;
}

FetchedRead::Result FetchedRead::result_of_first_round() const {
  Result result = Result::kDone;
  for (const Request& token : tokens_) result = std::max(result, result_of(token));
  for (const Request* part : parts_) result = std::max(result, result_of(*part));
  return result;
}

// An error, such as that for a long reply, says nothing about the keys, so it needs no check. Nor does a key that
// RANDOMKEY has found: it did exist.
bool FetchedRead::needs_checks() const {
  if (reads_.size() > 1) return true;
  const bool picks = reads_.front()->spec->traits.gather == kv::Gather::kAny;
  return std::ranges::none_of(parts_, [&](const Request* part) {
    return part->text.starts_with('-') || (picks && part->text.starts_with('$'));
  });
}

std::vector<Request*> FetchedRead::second_round() {
  std::vector<Request*> requests;
  if (result_of_first_round() != Result::kDone || !needs_checks()) return requests;
  for (const Request& token : tokens_) {
    Request& check = checks_.emplace_back(is_listing() ? beside(token, {token.words[0]})
                                                       : beside(token, {"mneme.steady", bulk_reply_of(token)}));
    check.words.insert(check.words.end(), token.words.begin() + 1, token.words.end());
    requests.push_back(&check);
  }
  return requests;
}

FetchedRead::Result FetchedRead::finish(uint64_t pick, size_t reply_bytes) {
  Result result = result_of_first_round();
  for (size_t at = 0; const Request& check : checks_) {
    const bool is_steady = check.text == (is_listing() ? std::string_view(tokens_[at++].text) : ":1\r\n");
    result = std::max({result, result_of(check), is_steady ? Result::kDone : Result::kChanged});
  }
  if (result == Result::kDone) {
    for (Scatter& scatter : scatters_) scatter.finish(pick, reply_bytes);
    return result;
  }
  for (Request* read : reads_) {
    read->settle(Outcome::kNotDone, "its keys kept changing, or a shard has not answered");
    read->held = {};
  }
  return result;
}

}  // namespace mneme::node
