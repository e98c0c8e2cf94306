#include "sim/guest/inspection/core_file.h"

#include <elf.h>
#include <fmt/format.h>
#include <link.h>
#include <sys/mman.h>
#include <sys/procfs.h>
#include <sys/ptrace.h>
#include <sys/sendfile.h>

#include <algorithm>
#include <cstring>
#include <fstream>
#include <sstream>

#include "core/base/text.h"

namespace mneme::sim::guest {

namespace {

struct MappedRange {
  uint64_t begin = 0;
  uint64_t end = 0;
  bool is_dumped = false;
};

// gdb takes unchanged pages from the files. The first page of a file has its build id.
std::vector<MappedRange> ranges_to_dump(pid_t process) {
  constexpr uint64_t kMostBytes = uint64_t{8} << 30;  // more is a sparse reserve, such as a sanitizer's
  std::vector<MappedRange> ranges;
  std::ifstream lines(fmt::format("/proc/{}/smaps", process));
  for (std::string line; std::getline(lines, line);) {
    std::istringstream words(line);
    std::string word;
    if (line[line.find(' ') - 1] == ':') {
      uint64_t kib = 0;
      words >> word >> kib;
      ranges.back().is_dumped |= kib > 0 && (word == "Anonymous:" || word == "Swap:");
      continue;
    }
    MappedRange& range = ranges.emplace_back();
    char hyphen = 0;
    uint64_t offset = 0;
    words >> std::hex >> range.begin >> hyphen >> range.end >> word >> offset;
    range.is_dumped =
        word.starts_with('r') && (word.ends_with('s') || (offset == 0 && word == "r--p" && line.contains('/')));
  }
  std::erase_if(ranges, [](const MappedRange& one) { return !one.is_dumped || one.end - one.begin > kMostBytes; });
  ranges.resize(std::min<size_t>(ranges.size(), PN_XNUM - 2));
  return ranges;
}

void add_note(Bytes& notes, uint32_t type, ByteView content) {
  constexpr char kOwner[] = "CORE";
  constexpr size_t kAlignment = 4;
  append_record(notes, packed(Elf64_Nhdr{sizeof kOwner, static_cast<uint32_t>(content.size()), type}), packed(kOwner),
                kAlignment);
  append_record(notes, {}, content, kAlignment);
}

void add_notes_of_thread(Bytes& notes, const Thread& thread, int signal) {
  elf_prstatus status{};
  status.pr_cursig = static_cast<short>(signal);
  status.pr_pid = thread.id_in_guest;
  ::ptrace(PTRACE_GETREGS, thread.tracee.id(), 0, &status.pr_reg);
  if (thread.tracee.is_at_call()) std::memcpy(&status.pr_reg, &thread.tracee.registers(), sizeof status.pr_reg);
  add_note(notes, NT_PRSTATUS, packed(status));
  user_fpregs_struct vector{};
  ::ptrace(PTRACE_GETFPREGS, thread.tracee.id(), 0, &vector);
  add_note(notes, NT_FPREGSET, packed(vector));
}

// Pages of zeros become holes.
void copy_memory(const Tracee& tracee, const MappedRange& range, const HostFd& core, uint64_t offset) {
  std::array<uint8_t, PAGE_SIZE> page{};
  for (uint64_t at = 0; at < range.end - range.begin; at += page.size())
    if (tracee.read(range.begin + at, page.data(), page.size()) && !is_zero(page))
      (void)!::pwrite(core.get(), page.data(), page.size(), static_cast<off_t>(offset + at));
}

HostFd write_core(const Tracee& tracee, const std::vector<MappedRange>& ranges, const Bytes& notes) {
  HostFd core(::memfd_create("core", MFD_CLOEXEC));
  Bytes head = packed(Elf64_Ehdr{.e_ident = {ELFMAG0, ELFMAG1, ELFMAG2, ELFMAG3, ELFCLASS64, ELFDATA2LSB, EV_CURRENT},
                                 .e_type = ET_CORE,
                                 .e_machine = EM_X86_64,
                                 .e_version = EV_CURRENT,
                                 .e_phoff = sizeof(Elf64_Ehdr),
                                 .e_ehsize = sizeof(Elf64_Ehdr),
                                 .e_phentsize = sizeof(Elf64_Phdr),
                                 .e_phnum = static_cast<uint16_t>(ranges.size() + 1)});
  uint64_t offset = head.size() + (ranges.size() + 1) * sizeof(Elf64_Phdr);
  append_record(head, {}, packed(Elf64_Phdr{.p_type = PT_NOTE, .p_offset = offset, .p_filesz = notes.size()}), 1);
  offset = (offset + notes.size() + PAGE_SIZE) & PAGE_MASK;
  for (const MappedRange& range : ranges) {
    const uint64_t size = range.end - range.begin;
    append_record(head, {}, packed(Elf64_Phdr{PT_LOAD, PF_R | PF_W, offset, range.begin, 0, size, size, PAGE_SIZE}), 1);
    copy_memory(tracee, range, core, std::exchange(offset, offset + size));
  }
  append_record(head, {}, notes, 1);
  const bool is_written = ::pwrite(core.get(), head.data(), head.size(), 0) == std::ssize(head) &&
                          ::ftruncate(core.get(), static_cast<off_t>(offset)) == 0;
  return is_written ? std::move(core) : HostFd();
}

template <class T>
T value_at(const Tracee& tracee, uint64_t address) {
  T value{};
  tracee.read(address, &value, sizeof value);
  return value;
}

// The names under which the dynamic linker has loaded the libraries, and gdb looks for them.
std::vector<std::string> libraries_of(const Tracee& tracee, std::string_view auxiliary_vector) {
  constexpr size_t kMostLibraries = 4096;
  std::map<uint64_t, uint64_t> given;
  Reader in(auxiliary_vector);
  for (uint64_t type = in.u64(); type != 0; type = in.u64()) given[type] = in.u64();
  std::map<uint32_t, uint64_t> segments;
  for (uint64_t nth = 0; nth < given[AT_PHNUM]; ++nth) {
    const auto segment = value_at<Elf64_Phdr>(tracee, given[AT_PHDR] + nth * sizeof(Elf64_Phdr));
    segments[segment.p_type] = segment.p_vaddr;
  }
  if (!segments.contains(PT_INTERP)) return {};
  link_map library{};
  for (uint64_t at = given[AT_PHDR] - segments[PT_PHDR] + segments[PT_DYNAMIC];; at += sizeof(Elf64_Dyn)) {
    const auto entry = value_at<Elf64_Dyn>(tracee, at);
    if (entry.d_tag == DT_DEBUG) library.l_next = value_at<r_debug>(tracee, entry.d_un.d_ptr).r_map;
    if (entry.d_tag == DT_NULL) break;
  }
  std::vector<std::string> names;
  while (library.l_next != nullptr && names.size() < kMostLibraries) {
    library = value_at<link_map>(tracee, reinterpret_cast<uint64_t>(library.l_next));
    const auto name = value_at<std::array<char, PATH_MAX>>(tracee, reinterpret_cast<uint64_t>(library.l_name));
    names.emplace_back(name.begin(), std::ranges::find(name, '\0'));
  }
  return names;
}

// Keeps the holes.
Result<void> save_copy(const HostFd& from, const std::filesystem::path& path) {
  std::error_code ignored;
  std::filesystem::create_directories(path.parent_path(), ignored);
  const HostFd to(::open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC, 0644));
  bool is_good = from && ::ftruncate(to.get(), from.status().st_size) == 0;
  for (off_t at = 0; is_good && (at = ::lseek(from.get(), at, SEEK_DATA)) >= 0;) {
    const auto size = static_cast<size_t>(::lseek(from.get(), at, SEEK_HOLE) - at);
    is_good = ::lseek(to.get(), at, SEEK_SET) == at && ::sendfile(to.get(), from.get(), &at, size) > 0;
  }
  if (is_good) return {};
  return fail(ErrorCode::kIo, fmt::format("cannot write {}: {}", path.string(), std::strerror(errno)));
}

}  // namespace

CoreFile::CoreFile(Kernel& kernel, const Thread& thread, int signal) {
  const Process& process = *thread.process;
  name_ = fmt::format("{}-{}{}", process.program, process.id_in_guest, signal != 0 ? "-crashed" : "");
  std::ranges::replace_if(
      name_, [](unsigned char c) { return std::isalnum(c) == 0 && c != '-'; }, '_');
  const std::string auxiliary_vector = read_proc(fmt::format("/proc/{}/auxv", process.id));
  elf_prpsinfo about{.pr_pid = process.id_in_guest};
  process.program.copy(about.pr_psargs, sizeof about.pr_psargs - 1);
  Bytes notes;
  add_note(notes, NT_PRPSINFO, packed(about));
  add_note(notes, NT_AUXV, as_bytes(auxiliary_vector));
  add_notes_of_thread(notes, thread, signal);
  for (const Thread& other : kernel.threads())
    if (other.process == thread.process && &other != &thread && !other.tracee.ended())
      add_notes_of_thread(notes, other, 0);
  core_ = write_core(thread.tracee, ranges_to_dump(process.id), notes);

  const std::string link = fmt::format("/proc/{}/exe", process.id);
  program_ = read_link(link);
  files_[program_] = HostFd(::open(link.c_str(), O_RDONLY));
  for (const std::string& name : libraries_of(thread.tracee, auxiliary_vector))
    if (HostFd file = open_regular_file(kernel.root(), name)) files_[name] = std::move(file);
}

Result<std::string> CoreFile::save(const std::filesystem::path& folder) const {
  namespace fs = std::filesystem;
  std::error_code ignored;
  const auto below_root = [](const std::string& path) {
    return "root" / ("/" / fs::path(path)).lexically_normal().relative_path();
  };
  for (const auto& [path, file] : files_)
    if (!fs::exists(folder / below_root(path), ignored)) TRY(save_copy(file, folder / below_root(path)));
  TRY(save_copy(core_, folder / (name_ + ".core")));
  fs::create_symlink(below_root(program_), folder / (name_ + ".exe"), ignored);  // so no guest's text reaches gdb
  std::string path = folder / (name_ + ".gdb");
  std::ofstream commands(path);
  commands << fmt::format("cd {0}\nset sysroot root\nfile ./{1}.exe\ncore-file ./{1}.core\n",
                          fs::absolute(folder, ignored).string(), name_);
  if (commands.flush()) return path;
  return fail(ErrorCode::kIo, "cannot write " + path);
}

}  // namespace mneme::sim::guest
