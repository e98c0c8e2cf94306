#include "core/backup/restore_users.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>

namespace mneme::backup {

namespace {

// "user alice on ..." has the words "user", "alice", "on", ...; at least two.
std::vector<std::string_view> words_of_user(std::string_view line) {
  std::vector<std::string_view> words;
  for (const auto word : std::views::split(line, ' ')) words.emplace_back(word.begin(), word.end());
  words.resize(std::max<size_t>(words.size(), 2));
  return words;
}

}  // namespace

Result<uint64_t> restore_users(RemoteCluster& cluster, const std::vector<std::string>& saved,
                               const std::vector<std::string>& existing, const Progress& progress) {
  uint64_t created = 0;
  for (const std::string& line : saved) {
    std::vector<std::string_view> words = words_of_user(line);
    const auto same = std::ranges::find(existing, words[1], [](const auto& one) { return words_of_user(one)[1]; });
    if (same == existing.end()) {
      words[0] = "SETUSER";
      words.insert(words.begin(), "ACL");
      words.insert(words.begin() + 3, "reset");  // so that a repetition adds nothing
      TRY(cluster.execute(client::Commands().add(words)));
      ++created;
    } else if (*same != line && words[1] != "default") {  // See cmd/store/default_user.h.
      progress.warn(fmt::format(
          "the user '{}' keeps the rules that it has in this cluster, which differ from those in the backup; "
          "ACL SETUSER changes them",
          words[1]));
    }
  }
  return created;
}

}  // namespace mneme::backup
