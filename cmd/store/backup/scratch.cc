#include "cmd/store/backup/scratch.h"

#include <fmt/format.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstdlib>
#include <filesystem>

namespace mneme::cmd {

namespace {

[[noreturn]] void remove_at_end_of(int pipe, const std::string& path) {
  for (const int number : {SIGINT, SIGTERM, SIGHUP}) (void)std::signal(number, SIG_IGN);
  for (char byte = 0; ::read(pipe, &byte, 1) < 0 && errno == EINTR;) continue;
  std::error_code ignored;
  std::filesystem::remove_all(path, ignored);
  ::_exit(0);
}

}  // namespace

std::string scratch_root() {
  const char* named = std::getenv("TMPDIR");
  return named != nullptr && *named != '\0' ? named : "/var/tmp";
}

ScratchFolder::~ScratchFolder() {
  if (pipe_ >= 0) ::close(pipe_);
  if (child_ > 0) ::waitpid(child_, nullptr, 0);
}

Result<std::string> ScratchFolder::make() {
  std::string path = scratch_root() + "/mneme-XXXXXX";
  int ends[2] = {-1, -1};
  if (::pipe(ends) == 0 && ::mkdtemp(path.data()) != nullptr) child_ = ::fork();
  if (child_ < 0)
    return fail(ErrorCode::kIo,
                fmt::format("cannot make a folder in {}: {}; set TMPDIR to a folder with room for the data",
                            scratch_root(), std::generic_category().message(errno)));
  ::close(ends[child_ == 0 ? 1 : 0]);
  if (child_ == 0) remove_at_end_of(ends[0], path);
  pipe_ = ends[1];
  return path;
}

}  // namespace mneme::cmd
