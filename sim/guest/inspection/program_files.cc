#include "sim/guest/inspection/program_files.h"

#include <fmt/format.h>
#include <sys/sendfile.h>

#include <algorithm>
#include <cstring>

#include "sim/guest/host/mappings.h"
#include "sim/guest/inspection/process_image.h"

namespace mneme::sim::guest {

namespace {

std::filesystem::path below_root(const std::string& path) {
  return "root" / ("/" / std::filesystem::path(path)).lexically_normal().relative_path();
}

bool is_taken(const std::filesystem::path& path) {
  std::error_code ignored;
  return std::filesystem::exists(std::filesystem::symlink_status(path, ignored));
}

}  // namespace

ProgramFiles::ProgramFiles(Kernel& kernel, const Thread& thread) : is_container_(kernel.command.container.has_value()) {
  const std::string link = fmt::format("/proc/{}/exe", thread.tracee.id());
  program_ = read_link(link);
  files_[program_] = HostFd(::open(link.c_str(), O_RDONLY | O_CLOEXEC));
  const ProcessImage image(thread);
  std::vector<std::string> paths{image.interpreter()};
  for (const ProcessImage::Library& library : image.libraries()) paths.push_back(library.path);
  for (const std::string& path : paths)
    if (HostFd file = open_regular_file(kernel.root(), path)) files_[path] = std::move(file);
}

// The guest may see the file through an overlay, and so on another device.
bool ProgramFiles::is_on_host(const std::string& path) const {
  const auto mark = [](const struct stat& of) { return std::tuple(of.st_size, of.st_mtim.tv_sec, of.st_mtim.tv_nsec); };
  struct stat on_host{};
  return !is_container_ && path.starts_with('/') && files_.contains(path) && ::stat(path.c_str(), &on_host) == 0 &&
         S_ISREG(on_host.st_mode) && mark(on_host) == mark(files_.at(path).status());
}

bool ProgramFiles::host_has_all_libraries() const {
  return std::ranges::all_of(files_,
                             [&](const auto& file) { return file.first == program_ || is_on_host(file.first); });
}

std::filesystem::path ProgramFiles::path_of(const std::string& path, bool uses_host) const {
  return uses_host && is_on_host(path) ? std::filesystem::path(path) : below_root(path);
}

Result<void> ProgramFiles::save(const std::filesystem::path& folder, bool uses_host) const {
  std::error_code ignored;
  std::filesystem::create_directories(folder, ignored);
  for (const auto& [path, file] : files_) {
    const std::filesystem::path copy = folder / below_root(path);
    if ((uses_host && is_on_host(path)) || is_taken(copy)) continue;
    std::filesystem::create_directories(copy.parent_path(), ignored);
    TRY(save_copy(file, copy));
  }
  return {};
}

uint64_t ProgramFiles::bytes_to_save(const std::filesystem::path& folder, bool uses_host) const {
  uint64_t bytes = 0;
  for (const auto& [path, file] : files_)
    if (!(uses_host && is_on_host(path)) && !is_taken(folder / below_root(path)))
      bytes += static_cast<uint64_t>(file.status().st_size);
  return bytes;
}

bool ProgramFiles::has_function(std::string_view name) const {
  const FileView file(files_.at(program_));
  const std::string_view bytes = file.bytes();
  const auto header = struct_at<Elf64_Ehdr>(bytes, 0);
  const auto section = [&](uint64_t n) {
    return struct_at<Elf64_Shdr>(bytes, header.e_shoff + n * sizeof(Elf64_Shdr));
  };
  const std::string wanted = std::string(name) + '\0';
  for (uint64_t n = 0; n < header.e_shnum; ++n) {
    const Elf64_Shdr table = section(n);
    if (table.sh_type != SHT_SYMTAB) continue;
    const uint64_t names = section(table.sh_link).sh_offset;
    for (uint64_t at = 0; at < std::min<uint64_t>(table.sh_size, bytes.size()); at += sizeof(Elf64_Sym)) {
      const auto symbol = struct_at<Elf64_Sym>(bytes, table.sh_offset + at);
      if (ELF64_ST_TYPE(symbol.st_info) == STT_FUNC && symbol.st_shndx != SHN_UNDEF &&
          bytes.substr(std::min<uint64_t>(names + symbol.st_name, bytes.size())).starts_with(wanted))
        return true;
    }
  }
  return false;
}

Result<void> save_copy(const HostFd& from, const std::filesystem::path& path) {
  const HostFd to(::open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600));
  bool is_good = from && to && ::ftruncate(to.get(), from.status().st_size) == 0;
  for (off_t at = 0; is_good && (at = ::lseek(from.get(), at, SEEK_DATA)) >= 0;) {
    const auto size = static_cast<size_t>(::lseek(from.get(), at, SEEK_HOLE) - at);
    is_good = ::lseek(to.get(), at, SEEK_SET) == at && ::sendfile(to.get(), from.get(), &at, size) > 0;
  }
  if (is_good) return {};
  return fail(ErrorCode::kIo, fmt::format("cannot write {}: {}", path.string(), std::strerror(errno)));
}

}  // namespace mneme::sim::guest
