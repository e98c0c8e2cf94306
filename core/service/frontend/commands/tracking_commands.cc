// The sub-commands of CLIENT for client-side caching.
#include <fmt/format.h>

#include "core/kv/commands/replying.h"
#include "core/protocol/reply.h"
#include "core/service/admin/commands.h"

namespace mneme::node::caching {

using kv::Args;
using kv::has_option;
using kv::rejected;
using namespace protocol;

namespace {

Result<uint64_t> parse_target(const Server& server, std::string_view text) {
  const auto id = static_cast<uint64_t>(TRY(kv::checked_integer(text)));
  if (const Client* target = server.clients.table.find(id); target != nullptr && target->subscriber != nullptr)
    return id;
  const NodeId node = ClientTable::node_of(id);
  if (node == server.local.identity.node || server.local.map.map().node(node) == nullptr)
    return rejected("ERR The client ID you want redirect to does not exist");
  return rejected(fmt::format(
      "ERR The client ID you want redirect to is of node {}; open both connections to the same node, or use RESP3",
      node.value));
}

// Fails if `prefix` begins with one of `prefixes`, or the other way round.
Result<void> check_overlap(const TrackingMode::Prefixes& prefixes, std::string_view prefix, bool is_existing) {
  const auto after = prefixes.lower_bound(prefix);
  const bool has_longer = after != prefixes.end() && after->starts_with(prefix);
  if (!has_longer && (after == prefixes.begin() || !prefix.starts_with(*std::prev(after)))) return {};
  std::string_view other = has_longer ? *after : *std::prev(after);
  if (!is_existing) std::swap(prefix, other);
  return rejected(
      fmt::format("ERR Prefix {} overlaps with {} prefix {}. Prefixes for a single client must not overlap.",
                  kv::quoted_word(prefix), is_existing ? "an existing" : "another provided", kv::quoted_word(other)));
}

Result<TrackingMode> parse_mode(const Server& server, Args args) {
  TrackingMode mode;
  for (size_t at = 3; at < args.size(); ++at) {
    if (has_option(args, at, "redirect", 1)) {
      if (mode.target != 0) return rejected("ERR A client can only redirect to a single other client");
      mode.target = TRY(parse_target(server, args[++at]));
    } else if (has_option(args, at, "prefix", 1)) {
      TRY(check_overlap(mode.prefixes, args[++at], /*is_existing=*/false));
      mode.prefixes.emplace(args[at]);
    } else if (has_option(args, at, "bcast")) {
      mode.broadcasts = true;
    } else if (has_option(args, at, "optin")) {
      mode.opts_in = true;
    } else if (has_option(args, at, "optout")) {
      mode.opts_out = true;
    } else if (has_option(args, at, "noloop")) {
      mode.skips_own_writes = true;
    } else {
      return rejected(kv::kSyntaxError);
    }
  }
  return mode;
}

// `old`: null if tracking is off.
Result<void> check_mode(const TrackingMode& mode, const TrackingMode* old) {
  constexpr std::string_view kSwitch =
      "ERR You can't switch {} before disabling tracking for this client, and then re-enabling it with a different "
      "mode.";
  if (!mode.broadcasts && !mode.prefixes.empty())
    return rejected("ERR PREFIX option requires BCAST mode to be enabled");
  if (old != nullptr && old->broadcasts != mode.broadcasts) return rejected(fmt::format(kSwitch, "BCAST mode on/off"));
  if (mode.broadcasts && (mode.opts_in || mode.opts_out))
    return rejected("ERR OPTIN and OPTOUT are not compatible with BCAST");
  if (mode.opts_in && mode.opts_out) return rejected("ERR You can't specify both OPTIN mode and OPTOUT mode");
  if (old == nullptr) return {};
  if ((mode.opts_in && old->opts_out) || (mode.opts_out && old->opts_in))
    return rejected(fmt::format(kSwitch, "OPTIN/OPTOUT mode"));
  for (const std::string& prefix : mode.prefixes)
    if (!old->prefixes.contains(prefix)) TRY(check_overlap(old->prefixes, prefix, /*is_existing=*/true));
  return {};
}

// CLIENT TRACKING ON | OFF [REDIRECT id] [PREFIX prefix]... [BCAST] [OPTIN] [OPTOUT] [NOLOOP]
Result<void> switch_tracking(Server& server, Client& client, Args args) {
  TrackingMode mode = TRY(parse_mode(server, args));
  if (has_option(args, 2, "off")) {
    server.notify.tracker.turn_off(client);
    return {};
  }
  if (!has_option(args, 2, "on")) return rejected(kv::kSyntaxError);
  if (mode.broadcasts && mode.prefixes.empty()) mode.prefixes.emplace();
  TRY(check_mode(mode, client.tracking != nullptr ? &client.tracking->mode : nullptr));
  if (server.notify.tracker.turn_on(client, std::move(mode))) return {};
  return rejected(fmt::format("OOM the tracked prefixes of this node would exceed {} bytes",
                              server.local.env.tuning.tracked_bytes));
}

void client_tracking(Server& server, Client& client, Args args, std::string& out) {
  const Result<void> switched = switch_tracking(server, client, args);
  if (switched)
    put_ok(out);
  else
    put_error(out, switched.error().message);
}

void client_caching(Server& /*server*/, Client& client, Args args, std::string& out) {
  if (client.tracking == nullptr)
    return put_error(
        out,
        "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled");
  const bool is_wanted = has_option(args, 2, "yes");
  if (!is_wanted && !has_option(args, 2, "no")) return put_error(out, kv::kSyntaxError);
  if (is_wanted ? !client.tracking->mode.opts_in : !client.tracking->mode.opts_out)
    return put_error(out, fmt::format("ERR CLIENT CACHING {} is only valid when tracking is enabled in {} mode.",
                                      is_wanted ? "YES" : "NO", is_wanted ? "OPTIN" : "OPTOUT"));
  client.tracking->exception_since = client.commands;
  put_ok(out);
}

void client_getredir(Server& /*server*/, Client& client, Args /*args*/, std::string& out) {
  put_integer(out, client.tracking != nullptr ? static_cast<int64_t>(client.tracking->mode.target) : -1);
}

void client_trackinginfo(Server& server, Client& client, Args args, std::string& out) {
  const Tracking off;
  const Tracking& tracking = client.tracking != nullptr ? *client.tracking : off;
  const TrackingMode& mode = tracking.mode;
  const bool has_exception = tracking.exception_since != 0;
  const std::pair<std::string_view, bool> flags[] = {{client.tracking != nullptr ? "on" : "off", true},
                                                     {"bcast", mode.broadcasts},
                                                     {"optin", mode.opts_in},
                                                     {"caching-yes", mode.opts_in && has_exception},
                                                     {"optout", mode.opts_out},
                                                     {"caching-no", mode.opts_out && has_exception},
                                                     {"noloop", mode.skips_own_writes},
                                                     {"broken_redirect", tracking.has_lost_target}};
  put_map(out, 3);
  put_bulk(out, "flags");
  put_set(out, std::ranges::count_if(flags, [](const auto& flag) { return flag.second; }));
  for (const auto& [name, is_set] : flags)
    if (is_set) put_bulk(out, name);
  put_bulk(out, "redirect");
  client_getredir(server, client, args, out);
  put_bulk(out, "prefixes");
  put_array(out, mode.prefixes.size());
  for (const std::string& prefix : mode.prefixes) put_bulk(out, prefix);
}

}  // namespace

}  // namespace mneme::node::caching

std::span<const mneme::kv::CommandSpec> mneme::node::tracking_commands() {
  using namespace caching;
  constexpr kv::CommandFlags kOfConnection = kv::kAnywhere | kv::kNoScript;
  // clang-format off
  static constexpr kv::CommandSpec kRows[] = {
    {"client|caching", 3, kOfConnection | kv::kNoMulti, 0, 0, 0, "connection", "6.0.0", "Says whether the client caches the reply to its next command", client_caching},
    {"client|getredir", 2, kOfConnection, 0, 0, 0, "connection", "6.0.0", "Returns the connection that gets the invalidations", client_getredir},
    {"client|tracking", -3, kv::kLocal | kv::kNoScript | kv::kNoMulti | kv::kAfterEarlier, 0, 0, 0, "connection", "6.0.0", "Turns messages about changes of cached keys on or off", client_tracking},
    {"client|trackinginfo", 2, kOfConnection, 0, 0, 0, "connection", "6.2.0", "Describes the connection's tracking", client_trackinginfo},
  };
  // clang-format on
  return kRows;
}
