#include "core/service/transactions/commit_group.h"

#include <algorithm>

#include "core/base/check.h"
#include "core/kv/replies/refusal_messages.h"
#include "core/kv/stored/totals.h"

namespace mneme::node {

using replica::Outcome;
using replica::Request;

namespace {

size_t bytes_of_requests(std::span<Request* const> requests) {
  size_t bytes = 0;
  for (const Request* request : requests) bytes += kv::BatchBuilder::encoded_size(request->args());
  return bytes;
}

bool begins_unit(const Request* request) {
  return !(request->meta.flags & kv::kInTransaction) || (request->meta.flags & kv::kFirstOfTransaction);
}

// Each unit gets its own messages, because the client's pipeline may have a plain PUBLISH between two units.
void give_messages(kv::PrivateResult::Member& member, std::span<Request* const> requests) {
  CHECK(member.message_ends.size() == requests.size());
  std::vector<kv::Publication>& messages = member.effects.messages;
  Request* unit = requests.front();
  for (size_t at = 0, next = 0; Request* request : requests) {
    if (begins_unit(request)) unit = request;
    request->published.clear();
    for (const size_t end = std::min(member.message_ends[at++], messages.size()); next < end; ++next)
      unit->published.push_back(std::move(messages[next]));
  }
}

}  // namespace

bool may_share_commit(std::span<Request* const> unit) {
  return std::ranges::none_of(unit, [](const Request* one) {
    return one->spec->is(kv::kInternal) || one->meta.session || one->meta.writer() != 0;
  });
}

size_t count_units(std::span<Request* const> requests) {
  return static_cast<size_t>(std::ranges::count_if(requests, begins_unit));
}

std::vector<kv::WantedPart> named_parts(std::span<Request* const> requests) {
  struct Mention {
    std::pair<std::string_view, uint8_t> name;
    const Request* request;
  };
  std::vector<Mention> mentions;
  for (const Request* request : requests)
    kv::for_each_key(*request->spec, request->args(),
                     [&](std::string_view key) { mentions.push_back({{key, request->meta.database}, request}); });
  std::ranges::stable_sort(mentions, {}, &Mention::name);
  // A part is large, and a script may name one key thousands of times.
  size_t distinct = 0;
  for (size_t at = 0; at < mentions.size(); ++at)
    if (at == 0 || mentions[at].name != mentions[at - 1].name) ++distinct;
  std::vector<kv::WantedPart> parts;
  parts.reserve(distinct);
  for (const auto& [name, request] : mentions) {
    if (parts.empty() || parts.back().key != name.first || parts.back().database != name.second)
      parts.push_back({.database = name.second, .key = std::string(name.first)});
    if (request->spec->is(kv::kInternal)) parts.back().token = request->words.back();
  }
  return parts;
}

CommitGroup::CommitGroup(KeyQueues& queues, KeyQueues::Place& first, std::span<Request* const> requests, Bounds bounds)
    : queues_(queues), first_(first), requests_(requests.begin(), requests.end()) {
  if (first.shared_requests.empty()) return;
  Bounds taken{count_units(requests), bytes_of_requests(requests)};
  for (KeyQueues::Place* place : first.followers(bounds.units)) {
    const Bounds with{taken.units + count_units(place->shared_requests),
                      taken.bytes + bytes_of_requests(place->shared_requests)};
    if (with.units > bounds.units || with.bytes > bounds.bytes) continue;
    taken = with;
    add(*place);
  }
}

void CommitGroup::add(KeyQueues::Place& place) {
  followers_.push_back({place.board(first_), requests_.size(), place.shared_requests});
  const auto kept = [this](std::string_view text) {
    return text.empty() ? std::string_view() : texts_.emplace_front(text);
  };
  for (const Request* original : place.shared_requests) {
    Request& copy = copies_.emplace_back(*original->spec, original->args(), original->meta);
    copy.keep_args();
    copy.meta.permissions = kept(original->meta.permissions);
    copy.audience = kept(original->audience);
    copy.connection = original->connection;
    requests_.push_back(&copy);
  }
}

CommitGroup::~CommitGroup() {
  for (const Follower& follower : followers_) {
    KeyQueues::Place* place = queues_.find(follower.ticket);
    if (place == nullptr) continue;
    const Outcome outcome = requests_[follower.first_request]->outcome;
    const bool is_served = outcome == Outcome::kDone || outcome == Outcome::kUnknown;
    for (size_t at = 0; is_served && at < follower.originals.size(); ++at) {
      Request& copy = *requests_[follower.first_request + at];
      Request& original = *follower.originals[at];
      CHECK(copy.outcome == outcome);
      original.outcome = outcome;
      original.text = std::move(copy.text);
      original.was_coordinated = true;
      original.refusal = copy.refusal;
      original.published = std::move(copy.published);
      original.receipt = copy.receipt;
      original.held = std::move(copy.held);
    }
    // A member that is not served runs again, which is safe only if the group had no effect.
    CHECK(is_served || requests_.front()->outcome != Outcome::kDone);
    CHECK(is_served || requests_.front()->outcome != Outcome::kUnknown);
    place->alight(is_served);
  }
}

std::span<Request* const> CommitGroup::requests_of(size_t member) const {
  const size_t begin = member == 0 ? 0 : followers_[member - 1].first_request;
  const size_t end = member < followers_.size() ? followers_[member].first_request : requests_.size();
  return requests().subspan(begin, end - begin);
}

std::vector<kv::PrivateUnit::Command> CommitGroup::commands() const {
  std::vector<kv::PrivateUnit::Command> all;
  all.reserve(requests_.size());
  for (const Request* request : requests_) all.push_back({request->args(), request->meta, request->audience});
  for (const Follower& follower : followers_) all[follower.first_request].begins_member = true;
  return all;
}

// Among the keys with the longest queues, chooses the highest, because other nodes wait for the lowest (contention.h),
// and should not be woken before the UNLOCKs have left.
std::optional<std::string_view> CommitGroup::primary_key() const {
  std::optional<std::pair<size_t, std::string_view>> best;
  for (const Request* request : requests_of(0)) {
    kv::for_each_key(*request->spec, request->args(), [&](std::string_view key) {
      if (best && followers_.empty()) return;
      best = std::max(best, std::optional(std::pair(queues_.length(kv::hash_of_key(key)), key)));
    });
  }
  return best ? std::optional(best->second) : std::nullopt;
}

void CommitGroup::settle(Outcome outcome, std::string_view text) const {
  for (Request* request : requests_) request->settle(outcome, text);
}

void CommitGroup::dissolve() {
  first_.shared_requests = {};
  for (const Follower& follower : followers_)
    if (KeyQueues::Place* place = queues_.find(follower.ticket)) place->shared_requests = {};
}

void give_replies(kv::PrivateResult::Member& member, std::span<Request* const> requests, replica::ReplyMemory& memory) {
  CHECK(member.replies.size() == requests.size());
  size_t reply_bytes = 0;
  for (size_t at = 0; Request* request : requests) {
    const std::string_view reply = member.replies.text(at);
    request->settle(Outcome::kDone, {});
    request->was_coordinated = true;
    request->refusal = member.replies.refusal(at++);
    if (!memory.has_room(*request->spec, reply.size(), reply_bytes))
      memory.refuse(*request->spec, request->text);
    else if (requests.size() == 1)
      request->text = std::move(member.replies.buffer());
    else
      request->text = reply;
    if (request->spec->is(kv::kScript) && !request->refusal) kv::mark_script_error(request->text);
    memory.keep(*request, std::exchange(reply_bytes, reply_bytes + request->text.size()));
  }
  give_messages(member, requests);
}

void share_receipt(replica::Receipt receipt, std::span<Request* const> requests) {
  const auto has_messages = [](const Request* request) { return !request->published.empty(); };
  receipt.parts = static_cast<uint32_t>(std::ranges::count_if(requests, has_messages));
  receipt.is_lost = false;  // the messages have never left this node
  for (Request* request : requests) request->receipt = has_messages(request) ? receipt : replica::Receipt();
}

}  // namespace mneme::node
