#include "sim/guest/protocols/resp.h"

#include <algorithm>

#include "core/protocol/reply_reader.h"
#include "core/protocol/request.h"

namespace mneme::sim::guest {

namespace {

// The error codes with which Redis and others say that they have not executed a command.
constexpr std::string_view kRespRefusals[] = {"READONLY", "LOADING",     "MASTERDOWN", "NOREPLICAS", "MISCONF",
                                              "OOM",      "CLUSTERDOWN", "TRYAGAIN",   "NOAUTH",     "DENIED"};

Result<protocol::Reply> exchange_resp(env::Stream& stream, const std::vector<std::string_view>& command) {
  std::string request, reply;
  protocol::put_command(request, command);
  TRY(stream.write(as_bytes(request)));
  for (protocol::ReplyParser parser; parser.next(reply).progress == protocol::Progress::kMore;)
    if (TRY(env::read_more(stream, reply)) == 0) return fail(ErrorCode::kClosed, "the connection was closed");
  return protocol::parse_reply(reply);
}

// `error`: "MOVED 3999 10.0.0.2:6379". An empty host is that of `node`, and IPv6 addresses have no brackets.
KeyReply reply_to_error(const std::string& error, const env::Address& node) {
  const std::string code = error.substr(0, error.find(' '));
  if (code != "MOVED" && code != "ASK")
    return {std::ranges::count(kRespRefusals, code) > 0 ? KeyReply::Kind::kRefused : KeyReply::Kind::kUnknown, error};
  const std::string target = error.substr(error.rfind(' ') + 1);
  const size_t colon = std::min(target.rfind(':'), target.size());
  Result<env::Address> next = env::parse_address(node.host + target.substr(colon));
  if (!next) return {KeyReply::Kind::kRefused, error};
  if (colon > 0) next->host = target.substr(0, colon);
  return {.kind = KeyReply::Kind::kRedirected, .text = error, .next = *next, .redirection = code};
}

}  // namespace

Result<KeyReply> ask_by_resp(env::Stream& stream, const KeyRequest& request) {
  if (request.redirection == "ASK") TRY(exchange_resp(stream, {"ASKING"}));
  std::vector<std::string_view> command{request.value ? "SET" : "GET", request.key};
  if (request.value) command.emplace_back(*request.value);
  const protocol::Reply reply = TRY(exchange_resp(stream, command));
  if (reply.kind == protocol::Reply::Kind::kError) return reply_to_error(reply.text, request.node);
  KeyReply done{KeyReply::Kind::kDone};
  if (reply.kind != protocol::Reply::Kind::kNull) done.value = reply.text;
  return done;
}

}  // namespace mneme::sim::guest
