#include "cmd/store/admin/admin_port.h"

#include <fmt/format.h>
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <unistd.h>

#include <array>
#include <climits>
#include <future>

#include "cmd/store/admin/http/hosts.h"
#include "cmd/store/admin/http/server.h"
#include "cmd/store/admin/overview.h"
#include "core/service/admin/observe/metrics.h"
#include "core/service/server/server.h"

namespace mneme::cmd {

namespace {

constexpr Duration kOverviewLifetime = 500ms;
constexpr Duration kOverviewPoll = 5ms;  // How often to poll the thread that composes an overview.
constexpr int kOverviewRest = 10;  // An overview is cached for at least this many times as long as it took to compose.

http::Response node_is_absent() { return {http::Status::kUnavailable, "starting: the node is opening its data\n"}; }

// The source expression with which a content security policy allows the page's only element of this name.
std::string hash_of_element(std::string_view name) {
  std::string_view content = kStatusPage.substr(kStatusPage.find(fmt::format("<{}>", name)) + name.size() + 2);
  content = content.substr(0, content.find(fmt::format("</{}>", name)));
  std::array<uint8_t, SHA256_DIGEST_LENGTH> digest{};
  SHA256(as_bytes(content).data(), content.size(), digest.data());
  std::array<uint8_t, 2 * sizeof digest> base64{};
  const int length = EVP_EncodeBlock(base64.data(), digest.data(), SHA256_DIGEST_LENGTH);
  return fmt::format("'sha256-{}'", as_text(ByteView(base64).first(length)));
}

}  // namespace

Result<void> AdminPort::open(env::Network& network, const env::Address& address, node::Config& config) {
  listener_ = TRY(network.listen(address));
  config.reserved_descriptors += http::kMaxDescriptors;
  server_ = config.server;
  std::array<char, HOST_NAME_MAX + 1> machine{};
  (void)::gethostname(machine.data(), HOST_NAME_MAX);
  own_names_.insert(own_names_.end(), {machine.data(), address.host, config.listen.host, config.advertise.host});
  for (const node::Member& member : config.cluster) own_names_.push_back(member.address.host);
  // With trusted types and no policy for them, the browser refuses to turn any string into markup.
  page_policy_ = fmt::format(
      "script-src {}; style-src {}; connect-src 'self'; img-src data:; require-trusted-types-for 'script'; "
      "trusted-types 'none'",
      hash_of_element("script"), hash_of_element("style"));
  env::log(env_.trace, env::Level::kNotice, "admin", "the status page is at http://{}/",
           to_string(listener_->address()));
  return {};
}

Result<void> AdminPort::run() {
  if (!listener_) return {};
  return fiber::with_scope(env_.scheduler, [this](fiber::Scope& scope) {
    scope.spawn_daemon("overview", [this] { make_overviews(); });
    return http::serve(env_, *listener_, std::bind_front(&AdminPort::respond, this));
  });
}

http::Response AdminPort::respond(const http::Request& request) {
  const bool is_for_programs = request.path == "/livez" || request.path == "/readyz" || request.path == "/metrics";
  if ((request.is_of_browser || !is_for_programs) && http::may_be_foreign(request.host, own_names_))
    return {http::Status::kForbidden,
            "the node does not know this host name, so a foreign web page may be asking; use the node's address, or "
            "start it with --admin-names NAME\n"};
  if (request.path == "/livez") return {.body = "alive\n"};
  if (request.path == "/readyz") return readiness();
  if (request.path == "/metrics") return metrics();
  if (request.path == "/status.json") return overview();
  if (request.path == "/")
    return {.body = std::string(kStatusPage), .type = "text/html; charset=utf-8", .allowed = page_policy_};
  return {http::Status::kNotFound, "no such path; this port has /, /status.json, /metrics, /livez and /readyz\n"};
}

http::Response AdminPort::readiness() const {
  if (!*server_) return node_is_absent();
  if (const auto not_ready_reason = (*server_)->monitoring.health.not_ready_reason())
    return {http::Status::kUnavailable, *not_ready_reason + '\n'};
  return {.body = "ready\n"};
}

http::Response AdminPort::metrics() const {
  std::string text = *server_ ? node::metrics_text(**server_) : "";
  text += fmt::format("# HELP mneme_ready 1 if /readyz succeeds.\n# TYPE mneme_ready gauge\nmneme_ready {:d}\n",
                      readiness().status == http::Status::kOk);
  return {.body = std::move(text), .type = "text/plain; version=0.0.4; charset=utf-8"};
}

http::Response AdminPort::overview() {
  if (!*server_) return node_is_absent();
  while (overview_.empty()) {
    overview_wanted_.notify_one();
    overview_made_.wait();
  }
  return {.body = overview_, .type = "application/json"};
}

// All requests share the overviews, so the work does not depend on how many people look.
void AdminPort::make_overviews() {
  for (;;) {
    overview_wanted_.wait_until([this] { return overview_made_.has_waiters() && *server_; });
    const auto promise = (*server_)->monitoring.census.request();
    const node::Census::Findings& findings = promise->wait();
    const Instant began = env_.clock.now();
    // Composing the JSON of hundreds of shards would block the reactor, so it runs there only if no thread can start.
    auto composed = std::async(std::launch::async | std::launch::deferred, overview_json, std::cref(findings));
    while (composed.wait_for(0s) == std::future_status::timeout) env_.clock.sleep_for(env_.scheduler, kOverviewPoll);
    overview_ = composed.get();
    overview_made_.notify_all();
    env_.clock.sleep_for(env_.scheduler, std::max(kOverviewLifetime, kOverviewRest * (env_.clock.now() - began)));
    overview_.clear();
  }
}

}  // namespace mneme::cmd
