// The part of RespSession that turns the outcomes of a batch into the client's replies.
#include <fmt/format.h>

#include "core/protocol/resp.h"
#include "core/service/elements.h"
#include "core/service/observe/batch_meter.h"
#include "core/service/resp_session.h"

namespace mneme::node {

using protocol::put_error;
using replica::Outcome;

namespace {

bool is_executed_transaction(const ClientRequest& request) {
  return request.transaction && request.text.starts_with('*') && !is_null_reply(request.text);
}

}  // namespace

std::string_view RespSession::reply_to(ClientRequest& request) {
  if (request.outcome == Outcome::kNotDone) {
    request.settle(Outcome::kDone, {});
    put_error(request.text, "CLUSTERDOWN Hash slot not served");
  } else if (request.outcome == Outcome::kUnknown) {
    ++server_.stats.unknown_outcomes;
    const std::string why = std::exchange(request.text, {});
    put_error(request.text, fmt::format("UNCERTAIN {}; it may or may not have been executed", why));
  }
  return request.text;
}

void RespSession::complete_replies() {
  for (size_t i = 0; i < requests_.size(); ++i) {
    ClientRequest& request = requests_[i];
    if (request.spec) {
      if (std::string_view reply = reply_to(request); reply[0] == '-') count_error(reply);
    } else if (request.transaction) {
      request.text = finish_transaction(std::span(requests_).subspan(i + 1, *request.transaction));
      if (request.text[0] == '-') count_error(request.text);
      i += *request.transaction;
    }
  }
}

void RespSession::append_replies() {
  const auto append = [&](ClientRequest& request, int version) {
    append_reply(request.text, version);
    if (request.text.size() > replica::ReplyMemory::kShortBytes) reuse(request.text, 0);
  };
  for (size_t i = 0; i < requests_.size(); ++i) {
    ClientRequest& request = requests_[i];
    const std::span queued = std::span(requests_).subspan(i + 1, request.transaction.value_or(0));
    i += queued.size();
    if (request.silent) continue;
    const bool has_elements = is_executed_transaction(request);
    append(request, request.protocol);
    for (ClientRequest& element : queued)
      if (has_elements && !element.spec->is(kv::kInternal)) append(element, request.protocol);
  }
}

void RespSession::measure_batch() {
  const Instant now = server_.env.clock.now();
  BatchMeter meter(server_, client_, now - std::exchange(batch_begun_, now));
  for (const ClientRequest& request : requests_) {
    if (is_executed_transaction(request))
      for (const ClientRequest& queued : std::span(&request + 1, *request.transaction))
        if (!queued.spec->is(kv::kInternal)) meter.add(*queued.spec, queued);
    if (request.command != nullptr) meter.add(*request.command, request);
  }
  meter.finish();
}

void RespSession::append_reply(std::string_view canonical, int version) {
  // A string that grows takes up to three times its size, so long replies get one of their own.
  if (out_.size() + canonical.size() > 4 * server_.env.tuning.batch_reply_bytes) {
    if (!out_.empty()) replies_.add(out_);
    out_.reserve(canonical.size() + canonical.size() / 64);
  }
  if (version == 3)
    protocol::to_resp3(canonical, out_);
  else
    protocol::downgrade(canonical, out_);
}

void RespSession::count_error(std::string_view reply) {
  std::string_view prefix = reply.substr(1, reply.find_first_of(" \r") - 1);
  if (prefix == "CROSSSLOT") explain_cross_slot();
  ++server_.stats.error_replies;
  auto& errors = server_.stats.errors;
  if (auto known = errors.find(prefix); known != errors.end())
    ++known->second;
  else if (errors.size() < Stats::kMaxErrorPrefixes)
    errors.emplace(prefix, 1);
}

// Libraries often hide this error, and its text, which is Redis's, names no remedy.
void RespSession::explain_cross_slot() {
  constexpr Duration kInterval = 1min;
  const Instant now = server_.env.clock.now();
  if (server_.cross_slot_logged_at && now < *server_.cross_slot_logged_at + kInterval) return;
  server_.cross_slot_logged_at = now;
  env::log(server_.env.trace, env::Level::kWarn, "client",
           "answered CROSSSLOT to {}: with several shards, keys that are used together need the same hash tag, as in "
           "{{jobs}}:waiting and {{jobs}}:active; a cluster that is founded with --shards 1 takes any keys together",
           env::to_string(stream_.peer()));
}

}  // namespace mneme::node
