#include "sim/guest/inspection/core_file.h"

#include <elf.h>
#include <fmt/format.h>
#include <sys/mman.h>
#include <sys/procfs.h>
#include <sys/wait.h>

#include <algorithm>
#include <cstring>
#include <fstream>
#include <sstream>

#include "core/base/text.h"
#include "sim/guest/inspection/process_image.h"

namespace mneme::sim::guest {

namespace {

struct MappedRange {
  uint64_t begin = 0;
  uint64_t end = 0;
  bool is_dumped = false;
};

// gdb takes unchanged pages from the files. The first page of a file has its build id.
std::vector<MappedRange> ranges_to_dump(pid_t process) {
  constexpr uint64_t kMaxBytes = uint64_t{8} << 30;  // A larger mapping is a sparse reservation, such as a sanitizer's.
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
  std::erase_if(ranges, [](const MappedRange& one) { return !one.is_dumped || one.end - one.begin > kMaxBytes; });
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
  const user_regs_struct registers = registers_of(thread);
  std::memcpy(&status.pr_reg, &registers, sizeof status.pr_reg);
  add_note(notes, NT_PRSTATUS, packed(status));
  add_note(notes, NT_FPREGSET, packed(vector_registers_of(thread)));
}

// Pages of zeros become holes. Returns false if the other pages do not fit into `room`.
bool copy_memory(const Thread& thread, const MappedRange& range, const HostFd& core, uint64_t offset, uint64_t& room) {
  std::array<uint8_t, PAGE_SIZE> page{};
  for (uint64_t at = 0; at < range.end - range.begin; at += page.size()) {
    if (read_memory(thread, range.begin + at, page) == 0 || is_zero(page)) continue;
    if (room < page.size()) return false;
    room -= page.size();
    (void)!::pwrite(core.get(), page.data(), page.size(), static_cast<off_t>(offset + at));
  }
  return true;
}

HostFd write_core(const Thread& thread, const std::vector<MappedRange>& ranges, const Bytes& notes, uint64_t room) {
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
    if (!copy_memory(thread, range, core, offset, room)) return {};
    offset += size;
  }
  append_record(head, {}, notes, 1);
  const bool is_written = ::pwrite(core.get(), head.data(), head.size(), 0) == std::ssize(head) &&
                          ::ftruncate(core.get(), static_cast<off_t>(offset)) == 0;
  return is_written ? std::move(core) : HostFd();
}

}  // namespace

CoreFile::CoreFile(Kernel& kernel, const Thread& thread, int status, uint64_t max_bytes) : files_(kernel, thread) {
  const Process& process = *thread.process;
  const int signal = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
  name_ = fmt::format("{}-{}{}", process.program, process.id_in_guest,
                      is_crash_signal(signal) ? "-crashed"
                      : status != 0           ? "-failed"
                                              : "");
  std::ranges::replace_if(name_, [](unsigned char c) { return std::isalnum(c) == 0 && c != '-'; }, '_');
  elf_prpsinfo about{.pr_pid = process.id_in_guest};
  process.program.copy(about.pr_psargs, sizeof about.pr_psargs - 1);
  Bytes notes;
  add_note(notes, NT_PRPSINFO, packed(about));
  add_note(notes, NT_AUXV, as_bytes(ProcessImage(thread).auxiliary_vector));
  add_notes_of_thread(notes, thread, signal);
  for (const Thread& other : kernel.threads())
    if (other.process == thread.process && &other != &thread && !other.tracee.ended())
      add_notes_of_thread(notes, other, signal);
  core_ = write_core(thread, ranges_to_dump(process.id), notes, max_bytes);
}

uint64_t CoreFile::bytes_to_save(const CoreExport& how) const {
  if (!core_) return UINT64_MAX;
  return static_cast<uint64_t>(core_.status().st_blocks) * S_BLKSIZE + files_.bytes_to_save(how.folder, uses_host(how));
}

Result<std::string> CoreFile::save(const CoreExport& how) const {
  namespace fs = std::filesystem;
  const fs::path folder = how.folder;
  std::error_code ignored;
  TRY(files_.save(folder, uses_host(how)));
  TRY(save_copy(core_, folder / (name_ + ".core")));
  fs::create_symlink(files_.path_of_program(uses_host(how)), folder / (name_ + ".exe"),
                     ignored);  // With this link, no text from a guest reaches gdb's commands.
  std::string path = folder / (name_ + ".gdb");
  std::ofstream commands(path);
  commands << fmt::format("cd {0}\nset sysroot {2}\nfile ./{1}.exe\ncore-file ./{1}.core\n",
                          fs::absolute(folder, ignored).string(), name_, uses_host(how) ? "/" : "root");
  if (commands.flush()) return path;
  return fail(ErrorCode::kIo, "cannot write " + path);
}

}  // namespace mneme::sim::guest
