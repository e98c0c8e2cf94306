#include "cmd/store/admin/http/hosts.h"

#include <algorithm>

#include "core/base/text.h"

namespace mneme::cmd::http {

namespace {

// Reserved by RFC 6761, 6762 and 8375 and by ICANN. Kubernetes uses `svc`.
constexpr std::string_view kPrivateDomains[] = {".localhost", ".local", ".home.arpa", ".internal", ".svc"};

std::string name_in(std::string_view host) {
  std::string name(host.substr(0, host.find(':')));
  if (name.ends_with('.')) name.pop_back();
  std::ranges::transform(name, name.begin(), to_lower);
  return name;
}

}  // namespace

bool may_be_foreign(std::string_view host, std::span<const std::string> own_names) {
  const std::string name = name_in(host);
  const bool is_address = name.starts_with('[') || name.find_first_not_of("0123456789.") == std::string::npos;
  if (is_address || !name.contains('.')) return false;
  return std::ranges::none_of(kPrivateDomains, [&](std::string_view domain) { return name.ends_with(domain); }) &&
         std::ranges::none_of(own_names, [&](const std::string& own) { return name_in(own) == name; });
}

}  // namespace mneme::cmd::http
