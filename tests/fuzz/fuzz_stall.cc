// Fuzz target for the stalls of threads: a line of a case survives writing and reading, and no program file, however
// malformed, gets a breakpoint outside of its bytes.
#include <elf.h>

#include <algorithm>

#include "sim/guest/schedule/code_places.h"
#include "sim/run/stall.h"
#include "tests/fuzz/target.h"

using namespace mneme;
using fuzz::require;

namespace {

// A library with one function: lock incl (%rdi); mov %eax, 8(%rsp); mov (%rsi), %eax; ret.
struct SmallLibrary {
  Elf64_Ehdr header{
      .e_ident = {ELFMAG0, 'E', 'L', 'F'}, .e_shoff = offsetof(SmallLibrary, sections), .e_shnum = 3, .e_shstrndx = 2};
  Elf64_Shdr sections[3] = {
      {.sh_name = 0, .sh_addr = 0x1000, .sh_offset = offsetof(SmallLibrary, code), .sh_size = sizeof code},
      {.sh_name = 6, .sh_addr = 0x2000, .sh_offset = offsetof(SmallLibrary, frames), .sh_size = sizeof frames},
      {.sh_name = 5, .sh_offset = offsetof(SmallLibrary, names), .sh_size = sizeof names}};
  char names[16] = ".text\0.eh_frame";
  uint8_t code[16] = {0xf0, 0xff, 0x07, 0x89, 0x44, 0x24, 0x08, 0x8b, 0x06, 0xc3};
  int32_t frames[4] = {12, 1, 0x1000 - 0x2008, 10};
};

std::string small_library() {
  const SmallLibrary library;
  return {reinterpret_cast<const char*>(&library), sizeof library};
}

std::vector<uint64_t> all_places(std::string_view file) {
  return sim::guest::draw_places(file, {.percent = 100, .code_bytes = 1 << 20, .beginnings = 100, .atomics = 100}).all;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::vector<char> block(data, data + size);  // Has exactly this size, so that the sanitizer finds overruns.
  const std::string_view bytes(block.data(), size);
  if (const auto stall = sim::stall_from(bytes)) {
    const auto again = sim::stall_from(words_of(*stall));
    require(again && words_of(*again) == words_of(*stall), "a written stall is read back");
  }
  const std::vector<uint64_t> places = all_places(bytes);
  require(std::ranges::is_sorted(places) && (places.empty() || places.back() < size), "places lie in the file");
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  constexpr uint64_t kCode = offsetof(SmallLibrary, code);
  require(all_places(small_library()) == std::vector{kCode, kCode + 7}, "accesses outside of the stack are places");
  require(!sim::guest::is_place(small_library(), kCode + 1), "the middle of an instruction is none");
  return {small_library(), "on=db1 thread=1.2 before=futex nth=3 for=1200us",
          "on=test thread=any after=start nth=1 at=libstdc++.so.6+0x8c3f0 hit=2 for=5us"};
}
