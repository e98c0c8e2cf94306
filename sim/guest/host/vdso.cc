#include "sim/guest/host/vdso.h"

#include <elf.h>

#include <cstddef>
#include <cstring>

namespace mneme::sim::guest {

// The last 512 bytes of page 0, so VdsoClocks follows them. A function begins every 128 bytes.
extern "C" const char mneme_vdso_code[512];
asm(R"(
  .pushsection .rodata
  .macro advance_or at_limit
  decq .Lclocks+40(%rip)
  js \at_limit
  mov .Lclocks(%rip), %rcx
  cmp .Lclocks+16(%rip), %rcx
  jge \at_limit
  call .Ladvance
  .endm
  .globl mneme_vdso_code
mneme_vdso_code:
  # clock_gettime(edi: clock, rsi: result)
  mov $228, %eax
  cmp $7, %edi
  ja .Lsystem_call
  lea .Lclocks(%rip), %r8
  mov $0b11010010, %ecx     # CLOCK_MONOTONIC, _MONOTONIC_RAW, _MONOTONIC_COARSE and _BOOTTIME
  bt %edi, %ecx
  jc 1f
  lea .Lclocks+8(%rip), %r8
  mov $0b00100001, %ecx     # CLOCK_REALTIME and _REALTIME_COARSE
  bt %edi, %ecx
  jnc .Lsystem_call
1:advance_or .Lsystem_call
  call .Lsplit
  mov %rax, (%rsi)
  mov %rdx, 8(%rsi)
  xor %eax, %eax
  ret

  # gettimeofday(rdi: result or 0, rsi: time zone or 0)
  .org mneme_vdso_code + 128
  mov $96, %eax
  test %rdi, %rdi
  jz .Lsystem_call
  test %rsi, %rsi
  jnz .Lsystem_call
  advance_or .Lsystem_call
  call .Lsplit_wall
  mov %rax, (%rdi)
  mov %edx, %eax
  xor %edx, %edx
  mov $1000, %ecx
  div %ecx
  mov %rax, 8(%rdi)
  xor %eax, %eax
  ret

  # time(rdi: result or 0)
  .org mneme_vdso_code + 256
  mov $201, %eax
  advance_or .Lsystem_call
  call .Lsplit_wall
  test %rdi, %rdi
  jz 1f
  mov %rax, (%rdi)
1:ret

.Lsystem_call:              # eax: its number
  syscall
  ret
.Lsplit_wall:
  lea .Lclocks+8(%rip), %r8
.Lsplit:                    # divides the clock at r8 into seconds (rax) and nanoseconds (rdx)
  mov (%r8), %rax
  xor %edx, %edx
  mov $1000000000, %ecx
  div %rcx
  ret

  # _M_getval() of the random device of libstdc++
  .org mneme_vdso_code + 384
  push $0
  mov %rsp, %rdi
  mov $4, %esi
  xor %edx, %edx
  mov $318, %eax            # getrandom
  syscall
  pop %rax
  ret

.Ladvance:
  mov $100, %ecx
  decq .Lclocks+24(%rip)
  jg 1f
  movq $11, .Lclocks+24(%rip)
  mov $1100, %ecx
1:add %rcx, .Lclocks(%rip)
  add %rcx, .Lclocks+8(%rip)
  ret
  .org mneme_vdso_code + 512
.Lclocks:
  .popsection
)");

namespace {

constexpr uint32_t kFunctions = 3;
constexpr uint64_t kFunctionBytes = 128;
// The version of all symbols, the name of the library, then those of the functions in the order of their code.
constexpr char kNames[] = "\0LINUX_2.6\0linux-vdso.so.1\0__vdso_clock_gettime\0__vdso_gettimeofday\0__vdso_time";
constexpr uint32_t kLibraryName = 11;           // its offset in kNames
constexpr uint32_t kHashOfVersion = 0x3ae75f6;  // System V ABI, figure 5-13
constexpr Elf64_Half kVersion = 2;              // the first index that is not reserved

struct Library {
  Elf64_Ehdr header;
  Elf64_Phdr segments[3];
  Elf64_Dyn dynamic[10];
  Elf64_Sym symbols[1 + kFunctions];
  Elf64_Word hash[4 + kFunctions];
  Elf64_Verdef version;
  Elf64_Verdaux version_name;
  Elf64_Versym symbol_versions[1 + kFunctions];
  char names[2800];  // mostly padding
  alignas(512) char code[sizeof mneme_vdso_code];
};
static_assert(offsetof(Library, code) + sizeof mneme_vdso_code == kVdsoPage);

void fill(Library& library) {
  library.header = {.e_ident = {ELFMAG0, ELFMAG1, ELFMAG2, ELFMAG3, ELFCLASS64, ELFDATA2LSB, EV_CURRENT},
                    .e_type = ET_DYN,
                    .e_machine = EM_X86_64,
                    .e_version = EV_CURRENT,
                    .e_phoff = offsetof(Library, segments),
                    .e_ehsize = sizeof(Elf64_Ehdr),
                    .e_phentsize = sizeof(Elf64_Phdr),
                    .e_phnum = 3};
  constexpr uint64_t kDynamic = offsetof(Library, dynamic), kDynamicBytes = sizeof(Library::dynamic);
  library.segments[0] = {PT_LOAD, PF_R | PF_X, 0, 0, 0, kVdsoPage, kVdsoPage, kVdsoPage};
  library.segments[1] = {PT_DYNAMIC, PF_R, kDynamic, kDynamic, kDynamic, kDynamicBytes, kDynamicBytes, 8};
  library.segments[2] = {PT_GNU_STACK, PF_R | PF_W};
  const Elf64_Dyn dynamic[] = {{DT_SONAME, {kLibraryName}},
                               {DT_VERDEF, {offsetof(Library, version)}},
                               {DT_VERDEFNUM, {1}},
                               {DT_VERSYM, {offsetof(Library, symbol_versions)}},
                               {DT_HASH, {offsetof(Library, hash)}},
                               {DT_SYMTAB, {offsetof(Library, symbols)}},
                               {DT_SYMENT, {sizeof(Elf64_Sym)}},
                               {DT_STRTAB, {offsetof(Library, names)}},
                               {DT_STRSZ, {sizeof kNames}}};
  const Elf64_Word hash[] = {1, 1 + kFunctions, 1, 0, 2, 3, 0};  // one bucket, with the chain of symbols 1, 2, 3
  std::memcpy(library.dynamic, dynamic, sizeof dynamic);
  std::memcpy(library.hash, hash, sizeof hash);
  std::memcpy(library.names, kNames, sizeof kNames);
  std::memcpy(library.code, mneme_vdso_code, sizeof mneme_vdso_code);
  library.version = {VER_DEF_CURRENT, 0, kVersion, 1, kHashOfVersion, sizeof(Elf64_Verdef), 0};
  library.version_name = {1, 0};
  for (uint32_t i = 0, name = kLibraryName; i < kFunctions; ++i) {
    name += static_cast<uint32_t>(std::strlen(&kNames[name])) + 1;
    library.symbol_versions[1 + i] = kVersion;
    library.symbols[1 + i] = {.st_name = name,
                              .st_info = ELF64_ST_INFO(STB_GLOBAL, STT_FUNC),
                              .st_shndx = 1,
                              .st_value = offsetof(Library, code) + i * kFunctionBytes,
                              .st_size = kFunctionBytes};
  }
}

// The same page, but its only symbol is the last function.
void fill_for_seeded_random(Library& library) {
  constexpr char kSymbol[] = "_ZNSt13random_device9_M_getvalEv";
  static_assert(kLibraryName + sizeof kSymbol <= sizeof kNames);
  fill(library);
  std::memcpy(&library.names[kLibraryName], kSymbol, sizeof kSymbol);
  library.symbols[1].st_name = kLibraryName;
  library.symbols[1].st_value += kFunctions * kFunctionBytes;
  library.symbol_versions[1] = VER_NDX_GLOBAL;
  library.hash[4] = 0;  // ends the chain
}

}  // namespace

std::string_view seeded_random_library() {
  static Library library;
  if (library.header.e_type == ET_NONE) fill_for_seeded_random(library);
  return {reinterpret_cast<const char*>(&library), sizeof library};
}

std::string_view vdso_image() {
  static Library library;  // static, so its padding is zeros
  if (library.header.e_type == ET_NONE) fill(library);
  return {reinterpret_cast<const char*>(&library), sizeof library};
}

}  // namespace mneme::sim::guest
