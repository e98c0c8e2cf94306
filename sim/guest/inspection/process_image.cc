#include "sim/guest/inspection/process_image.h"

#include <fmt/format.h>
#include <link.h>
#include <sys/ptrace.h>

#include <algorithm>

#include "core/base/bytes.h"
#include "sim/guest/host/mappings.h"

namespace mneme::sim::guest {

namespace {

constexpr size_t kMaxLibraries = 4096;
constexpr uint64_t kMaxSegments = 256;

template <class T>
T value_at(const Thread& thread, uint64_t address) {
  T value{};
  thread.tracee.read(address, &value, sizeof value);
  return value;
}

std::string path_at(const Thread& thread, uint64_t address) {
  Bytes bytes(PATH_MAX);
  read_memory(thread, address, bytes);
  return {bytes.begin(), std::ranges::find(bytes, 0)};
}

std::optional<Elf64_Phdr> find_segment(const Thread& thread, uint64_t headers, uint64_t count, uint32_t type) {
  for (uint64_t nth = 0; nth < std::min(count, kMaxSegments); ++nth)
    if (const auto one = value_at<Elf64_Phdr>(thread, headers + nth * sizeof(Elf64_Phdr)); one.p_type == type)
      return one;
  return {};
}

// Returns all link maps with their addresses. The program's own comes first.
std::vector<std::pair<uint64_t, link_map>> link_maps_from(const Thread& thread, uint64_t address) {
  std::vector<std::pair<uint64_t, link_map>> all;
  for (; address != 0 && all.size() < kMaxLibraries; address = reinterpret_cast<uint64_t>(all.back().second.l_next))
    all.emplace_back(address, value_at<link_map>(thread, address));
  return all;
}

}  // namespace

user_regs_struct registers_of(const Thread& thread) {
  user_regs_struct registers = thread.tracee.registers();
  // At a call, the simulator may have changed the arguments.
  if (!thread.tracee.is_at_call()) ::ptrace(PTRACE_GETREGS, thread.tracee.id(), 0, &registers);
  return registers;
}

user_fpregs_struct vector_registers_of(const Thread& thread) {
  user_fpregs_struct registers{};
  ::ptrace(PTRACE_GETFPREGS, thread.tracee.id(), 0, &registers);
  return registers;
}

size_t read_memory(const Thread& thread, uint64_t address, std::span<uint8_t> into) {
  size_t done = 0;
  for (size_t part = 0; done < into.size(); done += part) {
    part = std::min<size_t>(into.size() - done, PAGE_SIZE - (address + done) % PAGE_SIZE);
    if (!thread.tracee.read(address + done, &into[done], part)) break;
  }
  thread.process->traps->hide(address, into.first(done));
  return done;
}

ProcessImage::ProcessImage(const Thread& thread)
    : auxiliary_vector(read_proc(fmt::format("/proc/{}/auxv", thread.tracee.id()))), thread_(thread) {}

uint64_t ProcessImage::given(uint64_t type) const {
  for (size_t at = 0; at < auxiliary_vector.size(); at += sizeof(Elf64_auxv_t))
    if (const auto entry = struct_at<Elf64_auxv_t>(auxiliary_vector, at); entry.a_type == type) return entry.a_un.a_val;
  return 0;
}

uint64_t ProcessImage::segment(uint32_t type) const {
  const auto own = find_segment(thread_, given(AT_PHDR), given(AT_PHNUM), PT_PHDR),
             found = find_segment(thread_, given(AT_PHDR), given(AT_PHNUM), type);
  return own && found ? given(AT_PHDR) - own->p_vaddr + found->p_vaddr : 0;
}

std::string ProcessImage::interpreter() const { return path_at(thread_, segment(PT_INTERP)); }

uint64_t ProcessImage::first_link_map() const {
  for (uint64_t at = segment(PT_DYNAMIC);; at += sizeof(Elf64_Dyn)) {
    const auto entry = value_at<Elf64_Dyn>(thread_, at);
    if (entry.d_tag == DT_NULL) return 0;
    if (entry.d_tag == DT_DEBUG) return reinterpret_cast<uint64_t>(value_at<r_debug>(thread_, entry.d_un.d_ptr).r_map);
  }
}

std::vector<ProcessImage::Library> ProcessImage::libraries() const {
  const std::vector<Mapping> mappings = read_mappings(thread_.tracee.id());
  const uint64_t program = first_link_map();
  std::vector<Library> all;
  for (const auto& [address, map] : link_maps_from(thread_, program)) {
    Library one{path_at(thread_, reinterpret_cast<uint64_t>(map.l_name)), address, map.l_addr,
                reinterpret_cast<uint64_t>(map.l_ld)};
    const auto mapping = std::ranges::upper_bound(mappings, one.dynamic_section, {}, &Mapping::end);
    if (address == program || mapping == mappings.end() || !one.path.contains('/')) continue;  // such as the vdso
    if (!one.path.starts_with('/') || one.path.contains("/../")) one.path = mapping->path;
    all.push_back(std::move(one));
  }
  return all;
}

// Modules with thread-local variables are numbered from 1 as they are loaded. The second word of the thread's control
// block points to a vector of their blocks ("ELF Handling For Thread-Local Storage", variant II).
std::optional<uint64_t> ProcessImage::thread_local_block(uint64_t wanted) const {
  constexpr uint64_t kNotAllocated = ~uint64_t{0};
  const uint64_t program = first_link_map(), control_block = registers_of(thread_).fs_base;
  const auto own = find_segment(thread_, given(AT_PHDR), given(AT_PHNUM), PT_TLS);
  if (wanted == program || program == 0) {  // the program's block ends where the control block begins
    if (!own || control_block == 0) return {};
    return (control_block - own->p_memsz) & ~(std::max<uint64_t>(own->p_align, 1) - 1);
  }
  uint64_t number = own ? 1 : 0;
  for (const auto& [address, map] : link_maps_from(thread_, program)) {
    const auto header = value_at<Elf64_Ehdr>(thread_, map.l_addr);
    if (address == program || !find_segment(thread_, map.l_addr + header.e_phoff, header.e_phnum, PT_TLS)) continue;
    ++number;
    if (address != wanted) continue;
    const uint64_t entry_bytes = interpreter().contains("ld-musl") ? 8 : 16;
    const auto block =
        value_at<uint64_t>(thread_, value_at<uint64_t>(thread_, control_block + 8) + number * entry_bytes);
    if (block != 0 && block != kNotAllocated) return block;
  }
  return {};
}

}  // namespace mneme::sim::guest
