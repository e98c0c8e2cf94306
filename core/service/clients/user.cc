#include "core/service/clients/user.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <openssl/crypto.h>
#include <openssl/sha.h>

#include <algorithm>

#include "core/base/check.h"

namespace mneme::acl {

namespace {

constexpr size_t kHashDigits = size_t{2} * SHA256_DIGEST_LENGTH;
constexpr std::string_view kSanitizePayload = "sanitize-payload";
constexpr std::string_view kSkipSanitizePayload = "skip-sanitize-payload";

// >password and #hash add one, <password and !hash remove one.
Result<void> apply_password_rule(Credentials& credentials, char sign, std::string_view given) {
  std::string hash = sign == '>' || sign == '<' ? hash_password(given) : std::string(given);
  if (hash.size() != kHashDigits || hash.find_first_not_of("0123456789abcdef") != std::string::npos)
    return fail(ErrorCode::kInvalid,
                "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters");
  if (sign == '>' || sign == '#')
    credentials.add(std::move(hash));
  else if (std::erase(credentials.hashes, hash) == 0)
    return fail(ErrorCode::kInvalid, "The password you are trying to remove from the user does not exist");
  return {};
}

Result<void> apply_user_rule(User& user, std::string_view rule, const kv::CommandTable* known) {
  const auto is = [&](std::string_view word) { return equals_ignoring_case(rule, word); };
  if (rule.find_first_of("><#!") == 0) return apply_password_rule(user.credentials, rule[0], rule.substr(1));
  if (is("on") || is("off")) {
    user.credentials.is_enabled = is("on");
  } else if (is("nopass") || is("resetpass")) {
    user.credentials.needs_password = is("resetpass");
    user.credentials.hashes.clear();
  } else if (is(kSanitizePayload) || is(kSkipSanitizePayload)) {
    user.payload_flag = is(kSanitizePayload) ? kSanitizePayload : kSkipSanitizePayload;
  } else if (is("reset")) {
    user = {.name = user.name, .created = user.created};
  } else if (!rule.empty()) {
    return user.permissions.apply(rule, known);
  }
  return {};
}

}  // namespace

std::string hash_password(std::string_view password) {
  CHECK(OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, nullptr) == 1);
  std::array<unsigned char, SHA256_DIGEST_LENGTH> digest{};
  CHECK(SHA256(reinterpret_cast<const unsigned char*>(password.data()), password.size(), digest.data()) != nullptr);
  return fmt::format("{:02x}", fmt::join(digest, ""));
}

bool Credentials::accept(std::string_view hash) const {
  const auto is_same = [&](std::string_view own) {
    return own.size() == hash.size() && CRYPTO_memcmp(own.data(), hash.data(), hash.size()) == 0;
  };
  return is_enabled && (!needs_password || std::ranges::any_of(hashes, is_same));
}

void Credentials::add(std::string hash) {
  needs_password = true;
  if (std::ranges::find(hashes, hash) == hashes.end()) hashes.push_back(std::move(hash));
}

Result<User> User::with_rules(kv::Args words, const kv::CommandTable* known) const {
  User user = *this;
  for (const std::string& rule : TRY(join_selectors(words)))
    if (const auto applied = apply_user_rule(user, rule, known); !applied)
      return fail(ErrorCode::kInvalid,
                  fmt::format("Error in ACL SETUSER modifier '{}': {}", rule, applied.error().message));
  TRY(join_selectors(split_rules(user.text())));  // the limits also hold for old and new rules together
  user.restrictions = user.permissions.allows_everything() ? "" : user.permissions.text();
  return user;
}

std::vector<std::string_view> User::flags() const {
  std::vector<std::string_view> words{credentials.is_enabled ? "on" : "off"};
  if (!credentials.needs_password) words.emplace_back("nopass");
  if (!payload_flag.empty()) words.push_back(payload_flag);
  return words;
}

std::string User::text() const {
  std::string line;
  for (const std::string_view flag : flags()) (line += flag) += ' ';
  for (const std::string& hash : credentials.hashes) line += fmt::format("#{} ", hash);
  return line + permissions.text();
}

}  // namespace mneme::acl
