#include "cmd/store/secret.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>

#include "cmd/common/exit_code.h"
#include "cmd/common/flags.h"
#include "cmd/common/messages.h"
#include "cmd/input/credentials.h"
#include "cmd/input/text_file.h"
#include "core/store/limits.h"
#include "net/random.h"

namespace mneme::cmd {

namespace {

constexpr uint64_t kSecretWords = 4;  // of 64 random bits each

// `source` names the file or variable.
Result<std::vector<std::string>> secrets_in(std::string_view source, std::string_view bytes) {
  auto found = find_secrets(bytes);
  if (!found) return fail(ErrorCode::kInvalid, fmt::format("{} {}", source, found.error().message));
  if (!found->warning.empty()) warn(fmt::format("{} {}", source, found->warning));
  return std::move(found->secrets);
}

// Returns the content of the file to which `>> FILE` appends; empty: stdout is something else.
std::string earlier_output(const struct stat& out) {
  if (!S_ISREG(out.st_mode) || out.st_size == 0) return "";
  return read_bytes("/proc/self/fd/1", kMaxCredentialFileBytes).value_or("");
}

int print_secret() {
  // If the shell has just created a file for the output, only its owner may read it.
  struct stat out {};
  if (::fstat(STDOUT_FILENO, &out) == 0 && S_ISREG(out.st_mode) && out.st_size == 0)
    (void)::fchmod(STDOUT_FILENO, S_IRUSR | S_IWUSR);
  const std::string earlier = earlier_output(out);
  if (const auto narrow = refuse_wide_encoding(earlier); !narrow)
    return complain(kUsage, "the file for the output " + narrow.error().message);
  net::SystemRandom random;
  std::string secret = earlier.empty() || earlier.ends_with('\n') ? "" : "\n";
  for (uint64_t i = 0; i < kSecretWords; ++i) secret += fmt::format("{:016x}", random.draw({}, i, 0));
  const bool written = std::puts(secret.c_str()) >= 0 && std::fflush(stdout) == 0;
  return written ? kOk : complain(kIo, "cannot write the secret to stdout");
}

}  // namespace

Result<std::vector<std::string>> take_secrets(const std::string& file) {
  if (file.empty()) {
    const char* variable = std::getenv("MNEME_SECRET");
    return variable ? secrets_in("MNEME_SECRET", variable) : Result<std::vector<std::string>>();
  }
  const auto bytes = read_bytes(file, kMaxCredentialFileBytes);
  if (!bytes) return fail(ErrorCode::kInvalid, "--secret-file: " + bytes.error().message);
  struct stat info {};
  if (::stat(file.c_str(), &info) == 0 && S_ISREG(info.st_mode) && (info.st_mode & S_IROTH) != 0)
    warn(fmt::format("every user of this machine can read the cluster secret; run: chmod 600 {}", file));
  return secrets_in("--secret-file " + file, *bytes);
}

Result<std::string> take_password(const std::string& given, const std::string& file) {
  if (!given.empty() && !file.empty())
    return fail(ErrorCode::kInvalid, "--requirepass and --password-file both set the password; give only one of them");
  FoundPassword found{given, ""};
  if (!file.empty()) {
    const auto bytes = read_bytes(file, kMaxCredentialFileBytes, has_whole_password);
    if (!bytes) return fail(ErrorCode::kInvalid, "--password-file: " + bytes.error().message);
    auto in_file = find_password(*bytes);
    if (!in_file) return fail(ErrorCode::kInvalid, fmt::format("--password-file {} {}", file, in_file.error().message));
    found = std::move(*in_file);
  }
  if (found.password.size() > limits::kMaxUnauthenticatedBytes / 2)
    return fail(ErrorCode::kInvalid, fmt::format("the password has {} bytes; the limit is {}", found.password.size(),
                                                 limits::kMaxUnauthenticatedBytes / 2));
  if (!found.warning.empty()) warn(fmt::format("--password-file {} {}", file, found.warning));
  if (const std::string_view invisible = invisible_part_of(given); !invisible.empty())
    warn(fmt::format("the password of --requirepass {}; clients must send exactly these bytes", invisible));
  return std::move(found.password);
}

void add_secret(CLI::App& cluster, Run& run) {
  CLI::App* secret = cluster.add_subcommand("secret", "Print a new secret, which all nodes of a cluster must share");
  secret->footer(
      "Start every node with a copy of the same --secret-file. To replace the secret of a running cluster:\n"
      "  1. Add the new one as a second line on every node, and restart the nodes one by one.\n"
      "  2. Remove the old line on every node, and restart the nodes one by one.\n\n"
      "Examples:\n  mneme cluster secret > secret\n  mneme cluster secret >> secret");
  secret->callback([&run] { run = print_secret; });
}

}  // namespace mneme::cmd
