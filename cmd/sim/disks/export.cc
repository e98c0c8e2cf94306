#include "cmd/sim/disks/export.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <cstring>
#include <filesystem>
#include <fstream>
#include <map>

#include "cmd/common/child_program.h"
#include "cmd/input/values.h"
#include "core/base/printable.h"
#include "sim/run/guest_inspector.h"
#include "sim/world/machine.h"

namespace mneme::cmd {

namespace {

std::error_code write_content(const std::filesystem::path& path, const sim::SparseBytes& content) {
  std::ofstream file(path, std::ios::binary);
  for (uint64_t end = 0; const uint64_t sector : content.written_sectors()) {
    if (sector != end) file.seekp(static_cast<std::streamoff>(sector * sim::kSector));
    end = sector + 1;
    file << as_text(ByteView(*content.sector(sector)));
  }
  file.close();
  std::error_code error(file ? 0 : errno, std::generic_category());
  if (!error) std::filesystem::resize_file(path, content.size(), error);
  return error;
}

// The export has created all parents of `path` as folders, so no symbolic link of the simulated disk is followed.
std::error_code write_inode(const std::filesystem::path& path, const sim::Inode& inode) {
  const mode_t mode = inode.attributes.mode;
  std::error_code error;
  if (inode.directory) {
    std::filesystem::create_directory(path, error);
  } else if (!inode.target.empty()) {
    std::filesystem::create_symlink(inode.target, path, error);
  } else if (S_ISFIFO(mode) || S_ISSOCK(mode)) {
    if (::mknod(path.c_str(), mode & (S_IFMT | ACCESSPERMS), 0) != 0) error.assign(errno, std::generic_category());
  } else {
    error = write_content(path, inode.content.cached());
    if (S_ISREG(mode)) ::chmod(path.c_str(), (mode & ACCESSPERMS) | S_IRUSR);
  }
  return error;
}

Result<std::string> export_disk(sim::Machine& machine, const std::filesystem::path& folder) {
  constexpr std::string_view kBeside = "../";         // see sim/guest/files/mirror.h
  std::map<uint64_t, std::filesystem::path> written;  // Keyed by Inode::number.
  uint64_t files = 0, bytes = 0;
  for (const auto& [name, inode] : machine.disk().tree().cached()) {
    if (name == "..") continue;
    const std::filesystem::path path =
        name.starts_with(kBeside) ? folder.string() + "." + name.substr(kBeside.size()) : (folder / name).string();
    std::error_code error;
    std::filesystem::create_directories(folder, error);
    const auto [first, is_first] = written.emplace(inode->number, path);
    if (!error && is_first) error = write_inode(path, *inode);
    if (!error && !is_first) std::filesystem::create_hard_link(first->second, path, error);
    if (error) return fail(ErrorCode::kIo, fmt::format("cannot write {}: {}", path.string(), error.message()));
    files += !inode->directory;
    bytes += inode->content.size();
  }
  if (written.empty()) return "";
  return fmt::format("wrote {}: {} files, {}\n", printable(folder.string()), files, format_size(bytes));
}

}  // namespace

Result<void> check_export_folder(const std::string& folder) {
  namespace fs = std::filesystem;
  std::error_code ignored;
  const bool is_free =
      !fs::exists(folder, ignored) || (fs::is_directory(folder, ignored) && fs::is_empty(folder, ignored));
  if (!folder.empty() && is_free) return {};
  return fail(ErrorCode::kInvalid, fmt::format("cannot export to '{}': name a new or empty folder", folder));
}

Result<std::string> export_disks(sim::World& world, const std::string& folder) {
  std::string lines;
  for (uint32_t n = 1; n <= world.machine_count(); ++n)
    lines += TRY(export_disk(world.machine(n), std::filesystem::path(folder) / world.machine(n).name()));
  return lines.empty() ? "no machine has a file at this moment\n" : lines;
}

Result<std::string> export_processes(sim::World& world, const sim::Inspector& inspector, const std::string& folder) {
  std::string lines;
  for (uint32_t n = 1; inspector.guests() && n <= world.machine_count(); ++n) {
    const std::string own = std::filesystem::path(folder) / (world.machine(n).name() + ".processes");
    const std::vector<std::string> commands = TRY(inspector.guests()->export_processes(n, {own}));
    if (commands.empty()) continue;
    lines += printable(fmt::format("wrote {}: {} core file{}; try `gdb -x {}`", own, commands.size(),
                                   commands.size() == 1 ? "" : "s", shell_word(commands.front()))) +
             '\n';
  }
  if (!lines.empty()) lines += "core files hold all memory, with the values of variables; pass them on with care\n";
  return lines;
}

}  // namespace mneme::cmd
