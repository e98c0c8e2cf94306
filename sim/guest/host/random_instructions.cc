#include "sim/guest/host/random_instructions.h"

#include <Zydis/Zydis.h>
#include <elf.h>
#include <fmt/format.h>

#include <map>

#include "sim/guest/host/mappings.h"

namespace mneme::sim::guest {

namespace {

std::optional<ZydisDecodedInstruction> decode_at(std::string_view code, size_t at) {
  ZydisDecoder decoder;
  ZydisDecoderInit(&decoder, ZYDIS_MACHINE_MODE_LONG_64, ZYDIS_STACK_WIDTH_64);
  ZydisDecodedInstruction instruction;
  if (ZYAN_FAILED(ZydisDecoderDecodeInstruction(&decoder, nullptr, code.data() + at, code.size() - at, &instruction)))
    return {};
  return instruction;
}

// Decoders that begin at different bytes soon agree.
bool decodes_to_random_instruction(std::string_view code, size_t from, size_t opcode) {
  for (size_t at = from; at <= opcode;) {
    const auto instruction = decode_at(code, at);
    at += instruction ? instruction->length : 1;
    if (instruction && at == opcode + 3)
      return instruction->mnemonic == ZYDIS_MNEMONIC_RDRAND || instruction->mnemonic == ZYDIS_MNEMONIC_RDSEED;
  }
  return false;
}

bool tests_carry_flag(std::string_view code, size_t at) {
  constexpr int kMaxInstructions = 5;
  for (int i = 0; i < kMaxInstructions; ++i) {
    const auto instruction = decode_at(code, at);
    if (!instruction) return false;
    if (instruction->cpu_flags && (instruction->cpu_flags->tested & ZYDIS_CPUFLAG_CF)) return true;
    at += instruction->length;
  }
  return false;
}

bool is_random_instruction(std::string_view code, size_t opcode) {
  constexpr size_t kDecoders = 16, kNearest = 48;
  size_t agreeing = 0;
  for (size_t distance = kNearest; distance < kNearest + kDecoders; ++distance)
    agreeing += decodes_to_random_instruction(code, opcode - std::min(opcode, distance), opcode);
  return agreeing > kDecoders / 2 && tests_carry_flag(code, opcode + 3);
}

std::vector<uint64_t> offsets_in(std::string_view file) {
  std::vector<uint64_t> offsets;
  const auto header = struct_at<Elf64_Ehdr>(file, 0);
  for (size_t i = 0; i < header.e_shnum && file.starts_with(ELFMAG); ++i) {
    const auto section = struct_at<Elf64_Shdr>(file, header.e_shoff + i * sizeof(Elf64_Shdr));
    if (!(section.sh_flags & SHF_EXECINSTR) || section.sh_offset > file.size()) continue;
    const std::string_view code = file.substr(section.sh_offset, section.sh_size);
    for (size_t at = 1; (at = code.find('\xc7', at)) < code.size() - 1 && at != code.npos; ++at)
      if (code[at - 1] == '\x0f' && static_cast<uint8_t>(code[at + 1]) >= 0xf0 && is_random_instruction(code, at - 1))
        offsets.push_back(section.sh_offset + at - 1);
  }
  return offsets;
}

const std::vector<uint64_t>& offsets_in(const HostFd& file) {
  static std::map<std::array<int64_t, 5>, std::vector<uint64_t>> known;
  const struct stat status = file.status();
  const auto [found, is_new] =
      known.try_emplace({static_cast<int64_t>(status.st_ino), status.st_size, status.st_mtim.tv_sec,
                         status.st_ctim.tv_sec, status.st_ctim.tv_nsec});
  if (is_new) found->second = offsets_in(FileView(file).bytes());
  return found->second;
}

}  // namespace

void trap_random_instructions(const Tracee& tracee) {
  const std::string link = fmt::format("/proc/{}/exe", tracee.id());
  const HostFd program(::open(link.c_str(), O_RDONLY));
  if (offsets_in(program).empty()) return;
  for (const Mapping& mapping : read_mappings(tracee.id()))
    if (mapping.is_code_of_file() && mapping.path == read_link(link))
      trap_random_instructions(tracee, program, mapping.begin, mapping.offset, mapping.end - mapping.begin);
}

void trap_random_instructions(const Tracee& tracee, const HostFd& file, uint64_t address, uint64_t offset,
                              uint64_t size) {
  for (const uint64_t at : offsets_in(file))
    if (at >= offset && at - offset < size) tracee.trap_random_instruction(address + at - offset);
}

}  // namespace mneme::sim::guest
