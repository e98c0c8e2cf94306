#include "core/service/admin/client_description.h"

#include <fmt/format.h>

#include "core/service/notify/tracking/tracker.h"

namespace mneme::node {

std::string flags_of_client(const Client& client) {
  const Tracking* tracking = client.tracking;
  const std::string flags =
      fmt::format("{}{}{}{}{}{}{}{}{}{}", client.is_monitor ? "O" : "", client.is_subscribed() ? "P" : "",
                  client.queued >= 0 ? "x" : "", client.waiter ? "b" : "", tracking ? "t" : "",
                  tracking && tracking->has_lost_target ? "R" : "", tracking && tracking->mode.broadcasts ? "B" : "",
                  client.readonly ? "r" : "", client.is_evicted_last ? "e" : "", client.is_untouching ? "T" : "");
  return flags.empty() ? "N" : flags;
}

std::string describe_client(const LocalNode& local, const Client& client) {
  const Instant now = local.env.clock.now();
  const auto count = [&](Topic topic) { return client.subscriber ? client.subscriber->names(topic).size() : 0; };
  const size_t output_bytes = client.subscriber != nullptr ? client.subscriber->unsent_bytes() : 0;
  const bool has_transaction = client.queued >= 0;
  // Tools expect all fields of Valkey. Those about its buffers are 0.
  return fmt::format(
      "id={} addr={} laddr={} fd=0 name={} age={} idle={} flags={} capa={} db={} sub={} psub={} ssub={} multi={} "
      "watch={} "
      "qbuf={} qbuf-free=0 argv-mem=0 multi-mem={} rbs=0 rbp=0 obl=0 oll=0 omem={} tot-mem={} events={} cmd={} "
      "user={} redir={} resp={} lib-name={} lib-ver={} tot-net-in={} tot-net-out={} tot-cmds={}\n",
      client.id, env::to_string(client.stream->peer()), env::to_string(local.config.listen), client.name,
      (now - client.since) / 1s, (now - client.last_active) / 1s, flags_of_client(client),
      client.can_redirect ? "r" : "", client.database, count(Topic::kChannel), count(Topic::kPattern),
      count(Topic::kShardChannel), client.queued, client.watched_keys, has_transaction ? 0 : client.input_bytes,
      has_transaction ? client.input_bytes : 0, output_bytes, client.input_bytes + output_bytes,
      output_bytes > 0 ? "rw" : "r", client.last_command, client.login.user->name,
      client.tracking != nullptr ? static_cast<int64_t>(client.tracking->mode.target) : -1, client.protocol,
      client.library, client.library_version, client.received_bytes, client.sent_bytes, client.commands);
}

}  // namespace mneme::node
