#include "sim/guest/schedule/code_places.h"

#include <Zydis/Zydis.h>
#include <elf.h>

#include <algorithm>
#include <set>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "sim/guest/host/mappings.h"

namespace mneme::sim::guest {

namespace {

constexpr size_t kMaxPlaces = 1024;                // Per file and kind of place.
constexpr uint64_t kMaxFunctionBytes = 256 << 10;  // a longer one is not decoded
constexpr uint64_t kPercentOfRepeated = 60;
constexpr char kLockPrefix = '\xf0';

struct Function {
  uint64_t begin = 0;  // offsets in the file
  uint64_t end = 0;
};

std::string_view content_of(std::string_view file, const Elf64_Shdr& section) {
  return section.sh_type == SHT_NOBITS || section.sh_offset > file.size()
             ? std::string_view()
             : file.substr(section.sh_offset, section.sh_size);
}

// Returns all zeros if there is no such section.
Elf64_Shdr section_named(std::string_view file, std::string_view name) {
  const auto header = struct_at<Elf64_Ehdr>(file, 0);
  const auto nth = [&](size_t n) { return struct_at<Elf64_Shdr>(file, header.e_shoff + n * sizeof(Elf64_Shdr)); };
  const std::string_view names = content_of(file, nth(header.e_shstrndx));
  for (size_t n = 0; n < header.e_shnum && file.starts_with(ELFMAG); ++n) {
    const std::string_view rest = names.substr(std::min<size_t>(nth(n).sh_name, names.size()));
    if (rest.substr(0, rest.find('\0')) == name) return nth(n);
  }
  return {};
}

// Returns the functions in the section .text, in ascending order.
std::vector<Function> functions_in(std::string_view file) {
  std::vector<Function> all;
  const Elf64_Shdr text = section_named(file, ".text"), frames = section_named(file, ".eh_frame");
  const auto add = [&, text_bytes = content_of(file, text).size()](uint64_t address, uint64_t bytes) {
    const uint64_t at = address - text.sh_addr;
    if (at < text_bytes && bytes > 0 && bytes <= std::min(text_bytes - at, kMaxFunctionBytes))
      all.push_back({text.sh_offset + at, text.sh_offset + at + bytes});
  };
  struct FrameRecord {  // Assumes the encoding that all compilers use; any other yields no address in .text.
    uint32_t length, parent;
    int32_t begin;
    uint32_t bytes;
  };
  const std::string_view records = content_of(file, frames);
  // The record of a signal frame begins one byte before its first instruction.
  const auto is_signal_frame = [&](uint64_t parent) {
    constexpr uint64_t kAugmentation = 9;
    const std::string_view letters = records.substr(std::min(parent + kAugmentation, records.size()), 8);
    return letters.substr(0, letters.find('\0')).contains('S');
  };
  for (uint64_t at = 0; at < records.size();) {
    const auto record = struct_at<FrameRecord>(records, at);
    if (record.length == 0) break;
    if (record.parent != 0 && !is_signal_frame(at + sizeof record.length - record.parent))
      add(frames.sh_addr + at + offsetof(FrameRecord, begin) + static_cast<uint64_t>(record.begin), record.bytes);
    at += sizeof record.length + record.length;
  }

  struct GoTable {  // from Go 1.18 on
    uint32_t magic, sizes;
    uint64_t functions, files, text, others[4], entries;
  };
  const std::string_view go = content_of(file, section_named(file, ".gopclntab"));
  const auto table = struct_at<GoTable>(go, 0);
  const uint64_t go_text = table.text != 0 || !records.empty() ? table.text : text.sh_addr;
  const auto entry = [&](uint64_t n) { return struct_at<uint32_t>(go, table.entries + 8 * n); };
  if ((table.magic | 1) == 0xfffffff1 && go_text != 0 && table.functions < go.size())
    for (uint64_t n = 0; n < table.functions; ++n) add(go_text + entry(n), entry(n + 1) - entry(n));
  std::ranges::sort(all, {}, &Function::begin);
  return all;
}

bool is_good_place(const ZydisDecodedInstruction& instruction) {
  constexpr int kRegister = 3, kWithIndex = 4, kStackPointer = 4, kFramePointer = 5;
  constexpr ZydisMnemonic kWithoutAccess[] = {ZYDIS_MNEMONIC_LEA, ZYDIS_MNEMONIC_NOP, ZYDIS_MNEMONIC_JMP,
                                              ZYDIS_MNEMONIC_UD0, ZYDIS_MNEMONIC_UD1};
  if (instruction.mnemonic == ZYDIS_MNEMONIC_CALL) return true;
  const auto& raw = instruction.raw;
  if (!(instruction.attributes & ZYDIS_ATTRIB_HAS_MODRM) || raw.modrm.mod == kRegister ||
      std::ranges::count(kWithoutAccess, instruction.mnemonic) > 0)
    return false;
  if (raw.rex.B) return true;
  return raw.modrm.rm == kWithIndex ? raw.sib.base != kStackPointer
                                    : raw.modrm.rm != kFramePointer || raw.modrm.mod == 0 || raw.disp.value >= 0;
}

// Returns a value that is equal for two instructions of a function that address memory in the same way. `end` is the
// offset after the instruction.
uint64_t name_of_operand(const ZydisDecodedInstruction& instruction, uint64_t end) {
  constexpr int kBehindInstruction = 5;
  const auto& raw = instruction.raw;
  const auto displacement = static_cast<uint64_t>(raw.disp.value);
  if (raw.modrm.mod == 0 && raw.modrm.rm == kBehindInstruction) return end + displacement;
  return fold(displacement,
              xxh3(std::array<uint8_t, 5>{raw.modrm.rm, raw.rex.B, raw.rex.X, raw.sib.base, raw.sib.index}));
}

// Returns the good places of a function, or none if it cannot be decoded. Also adds to `repeated` the places that
// access the same memory as an earlier one.
std::vector<uint64_t> places_in(std::string_view file, const Function& function,
                                std::vector<uint64_t>* repeated = nullptr) {
  ZydisDecoder decoder;
  ZydisDecoderInit(&decoder, ZYDIS_MACHINE_MODE_LONG_64, ZYDIS_STACK_WIDTH_64);
  ZydisDecoderEnableMode(&decoder, ZYDIS_DECODER_MODE_MINIMAL, ZYAN_TRUE);
  std::vector<uint64_t> places, again;
  std::set<uint64_t> operands;
  ZydisDecodedInstruction instruction;
  for (uint64_t at = function.begin; at < function.end; at += instruction.length) {
    if (ZYAN_FAILED(ZydisDecoderDecodeInstruction(&decoder, nullptr, &file[at], function.end - at, &instruction)))
      return {};
    if (!is_good_place(instruction)) continue;
    places.push_back(at);
    if (repeated && instruction.mnemonic != ZYDIS_MNEMONIC_CALL &&
        !operands.insert(name_of_operand(instruction, at + instruction.length)).second)
      again.push_back(at);
  }
  if (repeated) repeated->insert(repeated->end(), again.begin(), again.end());
  return places;
}

// False for instructions that the simulator may answer itself, such as RDTSC. They begin with 0f, after a REX prefix.
bool has_plain_beginning(std::string_view file, const Function& function) {
  const std::string_view code = file.substr(function.begin, function.end - function.begin);
  return !code.substr(code[0] >> 4 == 4 ? 1 : 0).starts_with('\x0f');
}

// Judges by the first bytes only, so a match may lie within another instruction.
bool may_be_atomic(std::string_view code) {
  constexpr std::string_view kArithmetic("\x00\x01\x08\x09\x20\x21\x28\x29\x30\x31\x80\x81\x83\xfe\xff", 15);
  constexpr std::string_view kAfterEscape = "\xab\xb0\xb1\xb3\xba\xc0\xc1\xc7";
  if (code.size() < 5) return false;
  code.remove_prefix(code[1] >> 4 == 4 ? 2 : 1);  // with a REX prefix
  if (code[0] == '\x0f') return kAfterEscape.contains(code[1]);
  return kArithmetic.contains(code[0]) && static_cast<uint8_t>(code[1]) < 0xc0;
}

// Keeps each offset with the probability `kept` / `of`.
void thin_out(std::vector<uint64_t>& offsets, uint64_t seed, uint64_t kept, uint64_t of) {
  std::erase_if(offsets, [&](uint64_t offset) { return mix(fold(seed, offset)) % of >= kept; });
}

std::vector<uint64_t> draw_atomics(std::string_view file, std::span<const Function> functions,
                                   const WantedPlaces& wanted) {
  std::vector<uint64_t> candidates, found, places;
  const std::string_view code = file.substr(0, functions.back().end);
  for (size_t at = functions.front().begin; (at = code.find(kLockPrefix, at)) != code.npos; ++at)
    if (may_be_atomic(code.substr(at))) candidates.push_back(at);
  thin_out(candidates, wanted.seed + 1, wanted.atomics, candidates.size());
  const Function* decoded = nullptr;
  for (const uint64_t at : candidates) {
    const Function* function = &*(std::ranges::upper_bound(functions, at, {}, &Function::begin) - 1);
    if (function != decoded) {
      decoded = function;
      places = places_in(file, *function);
    }
    if (std::ranges::binary_search(places, at)) found.push_back(at);
  }
  return found;
}

// The beginnings of the C library's functions that wait for a condition variable.
std::vector<uint64_t> waits_in(std::string_view file) {
  constexpr std::string_view kWaits[] = {"pthread_cond_wait", "pthread_cond_timedwait", "pthread_cond_clockwait"};
  const Elf64_Shdr text = section_named(file, ".text");
  const std::string_view symbols = content_of(file, section_named(file, ".dynsym"));
  const std::string_view names = content_of(file, section_named(file, ".dynstr"));
  std::vector<uint64_t> waits;
  for (size_t at = 0; at < symbols.size(); at += sizeof(Elf64_Sym)) {
    const auto symbol = struct_at<Elf64_Sym>(symbols, at);
    const std::string_view rest = names.substr(std::min<size_t>(symbol.st_name, names.size()));
    if (symbol.st_shndx != SHN_UNDEF && std::ranges::contains(kWaits, rest.substr(0, rest.find('\0'))))
      waits.push_back(symbol.st_value - text.sh_addr + text.sh_offset);
  }
  return waits;
}

}  // namespace

DrawnPlaces draw_places(std::string_view file, const WantedPlaces& wanted) {
  if (wanted.code_bytes == 0 && wanted.beginnings == 0 && wanted.atomics == 0 && !wanted.waits) return {};
  const std::vector<Function> functions = functions_in(file);
  if (functions.empty()) return {};
  const uint64_t all_bytes = functions.back().end - functions.front().begin + 1;
  std::vector<uint64_t> places, repeated;
  for (const Function& function : functions)
    if (mix(fold(wanted.seed + 2, function.begin)) % all_bytes < wanted.code_bytes)
      std::ranges::copy(places_in(file, function, &repeated), std::back_inserter(places));
  thin_out(places, wanted.seed + 3, std::min(places.size() * wanted.percent, kMaxPlaces * 100), places.size() * 100);
  const uint64_t percent_of_repeated = std::max<uint64_t>(wanted.percent, kPercentOfRepeated);
  thin_out(repeated, wanted.seed + 5, std::min(repeated.size() * percent_of_repeated, kMaxPlaces * 100),
           repeated.size() * 100);
  if (wanted.waits)
    for (const uint64_t wait : waits_in(file))
      if (const auto found = std::ranges::lower_bound(functions, wait, {}, &Function::begin);
          found != functions.end() && found->begin == wait && has_plain_beginning(file, *found))
        repeated.push_back(wait);
  places.insert(places.end(), repeated.begin(), repeated.end());
  std::vector<uint64_t> beginnings;
  for (const Function& function : functions)
    if (has_plain_beginning(file, function)) beginnings.push_back(function.begin);
  thin_out(beginnings, wanted.seed + 4, std::min(functions.size() * wanted.percent, wanted.beginnings * 100),
           functions.size() * 100);
  places.insert(places.end(), beginnings.begin(), beginnings.end());
  if (wanted.atomics > 0) std::ranges::copy(draw_atomics(file, functions, wanted), std::back_inserter(places));
  std::ranges::sort(places);
  places.erase(std::ranges::unique(places).begin(), places.end());
  std::ranges::sort(repeated);
  for (const uint64_t best : repeated) CHECK(std::ranges::binary_search(places, best));
  return {std::move(places), std::move(repeated)};
}

bool is_place(std::string_view file, uint64_t offset) {
  const std::vector<Function> functions = functions_in(file);
  const auto behind = std::ranges::upper_bound(functions, offset, {}, &Function::begin);
  return behind != functions.begin() && ((behind[-1].begin == offset && has_plain_beginning(file, behind[-1])) ||
                                         std::ranges::binary_search(places_in(file, behind[-1]), offset));
}

}  // namespace mneme::sim::guest
