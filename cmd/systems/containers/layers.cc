#include "cmd/systems/containers/layers.h"

#include <archive_entry.h>
#include <fmt/format.h>
#include <linux/openat2.h>
#include <sys/syscall.h>

#include <cstring>
#include <filesystem>

namespace mneme::cmd {

namespace {

using sim::guest::HostFd;

constexpr std::string_view kWhiteout = ".wh.", kOpaque = ".wh..wh..opq";

std::pair<std::string, std::string> folder_and_name(const std::string& path) {
  const size_t slash = path.rfind('/');
  return {slash == std::string::npos ? "" : path.substr(0, slash), path.substr(slash + 1)};
}

bool leads_upwards(const std::string& path) { return ("/" + path + "/").contains("/../"); }

// Does not follow a symbolic link in the last component of the path.
void remove_whole(const std::string& real) {
  std::error_code ignored;
  std::filesystem::remove_all(real, ignored);
}

// Returns false, with the cause in errno, if writing fails. Chunks of zeros become holes.
Result<bool> write_content(const HostFd& file, const ByteSource& content) {
  off_t size = 0;
  for (std::string_view chunk; !(chunk = TRY(content())).empty(); size += std::ssize(chunk))
    if (chunk.find_first_not_of('\0') != chunk.npos &&
        ::pwrite(file.get(), chunk.data(), chunk.size(), size) != std::ssize(chunk))
      return errno = ENOSPC, false;
  return ::ftruncate(file.get(), size) == 0;
}

}  // namespace

HostFd open_in_root(const HostFd& root, const std::string& path) {
  const open_how how{.flags = O_PATH | O_CLOEXEC, .resolve = RESOLVE_IN_ROOT | RESOLVE_NO_MAGICLINKS};
  for (;;)  // EAGAIN means that a rename happened somewhere on the host.
    if (HostFd file(::syscall(SYS_openat2, root.get(), ("/" + path).c_str(), &how, sizeof how));
        file || errno != EAGAIN)
      return file;
}

Unpacker::Unpacker(const std::string& folder, std::function<void(uint64_t)> on_progress)
    : root_(::open(folder.c_str(), O_PATH | O_CLOEXEC)), on_progress_(std::move(on_progress)) {}

Result<void> Unpacker::add_layer(const ByteSource& layer) {
  of_layer_.clear();
  return read_archive(
      layer, [this](const std::string& path, archive_entry* entry, const ByteSource& content) -> Result<bool> {
        bytes_ += std::min(static_cast<uint64_t>(archive_entry_size(entry)), kMaxImageBytes + 1);
        if (bytes_ > kMaxImageBytes || ++files_ > kMaxImageFiles)
          return fail(ErrorCode::kInvalid, fmt::format("its files are beyond the limit of {} GiB or {} names",
                                                       kMaxImageBytes >> 30, kMaxImageFiles));
        if (leads_upwards(path) || leads_upwards(archive_entry_hardlink(entry) ?: "") || path.size() >= PATH_MAX)
          return fail(ErrorCode::kInvalid,
                      fmt::format("the entry {:?} leads out of its folder, or is too long", path.substr(0, 200)));
        TRY(add_entry(path, entry, content));
        on_progress_(bytes_);
        return true;
      });
}

HostFd Unpacker::make_folder(const std::string& path) const {
  if (HostFd found = open_in_root(root_, path); found || path.empty()) return found;
  const auto [parent, name] = folder_and_name(path);
  ::mkdirat(make_folder(parent).get(), name.c_str(), 0755);
  return open_in_root(root_, path);
}

// Removes what lower layers have put into this folder.
void Unpacker::remove_lower(const std::string& path, const std::string& real) const {
  namespace fs = std::filesystem;
  std::error_code ignored;
  for (const fs::path& inner : std::set<fs::path>(fs::directory_iterator(real, ignored), {})) {
    const std::string inner_path = (fs::path(path) / inner.filename()).string();
    if (!of_layer_.contains(inner_path))
      remove_whole(inner);
    else if (fs::is_directory(fs::symlink_status(inner, ignored)))
      remove_lower(inner_path, inner);
  }
}

Result<void> Unpacker::add_entry(const std::string& path, archive_entry* entry, const ByteSource& content) {
  const auto [folder, name] = folder_and_name(path);
  const auto failed = [&] {
    return fail(ErrorCode::kInvalid, fmt::format("cannot unpack {:?}: {}", path.substr(0, 200), std::strerror(errno)));
  };
  if (name.empty() || name == ".") return {};
  const HostFd parent = make_folder(folder);
  if (!parent) return failed();
  const std::string real = parent.link() + "/";
  if (name == kOpaque) return remove_lower(folder, real), Result<void>();
  if (name.starts_with(kWhiteout)) {
    const std::string hidden = name.substr(kWhiteout.size());
    if (hidden.empty() || hidden == "." || hidden == "..") return {};
    const std::string hidden_path = std::filesystem::path(folder) / hidden;
    if (std::error_code ignored; !of_layer_.contains(hidden_path))
      remove_whole(real + hidden);
    else if (std::filesystem::is_directory(std::filesystem::symlink_status(real + hidden, ignored)))
      remove_lower(hidden_path, real + hidden);
    return {};
  }
  for (std::string above = path; !above.empty() && of_layer_.insert(above).second;)
    above = folder_and_name(above).first;

  const mode_t type = archive_entry_filetype(entry),
               mode = (archive_entry_perm(entry) & (ACCESSPERMS | S_ISVTX)) | S_IRUSR;
  struct stat old{};
  ::fstatat(parent.get(), name.c_str(), &old, AT_SYMLINK_NOFOLLOW);
  if (old.st_mode != 0 && !(S_ISDIR(old.st_mode) && S_ISDIR(type))) remove_whole(real + name);
  bool is_done = true;
  if (const char* first = archive_entry_hardlink(entry)) {
    const auto [first_folder, first_name] = folder_and_name(first);
    is_done = ::linkat(open_in_root(root_, first_folder).get(), first_name.c_str(), parent.get(), name.c_str(), 0) == 0;
  } else if (S_ISDIR(type)) {
    is_done = (S_ISDIR(old.st_mode) || ::mkdirat(parent.get(), name.c_str(), S_IRWXU) == 0) &&
              ::fchmodat(parent.get(), name.c_str(), mode | S_IRWXU, 0) == 0;
  } else if (S_ISLNK(type)) {
    is_done = ::symlinkat(archive_entry_symlink(entry) ?: "", parent.get(), name.c_str()) == 0;
  } else if (S_ISREG(type)) {
    const HostFd file(::openat(parent.get(), name.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR));
    const timespec times[] = {{archive_entry_mtime(entry), 0}, {archive_entry_mtime(entry), 0}};
    is_done = file && TRY(write_content(file, content)) && ::fchmod(file.get(), mode) == 0 &&
              ::futimens(file.get(), times) == 0;
  }
  if (!is_done) return failed();
  return {};
}

}  // namespace mneme::cmd
