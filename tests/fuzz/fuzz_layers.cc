// Fuzz target for the layers of images: whatever their entries are, nothing changes outside of the image's folder.
//
// Checksums would reject most mutated archives, so an input is a list of entries, one per line: a letter for the kind,
// a path and a target. '@' stands for the parent of the image's folder, and an empty line ends a layer.
#include <fmt/format.h>

#include <filesystem>
#include <fstream>
#include <numeric>

#include "cmd/input/text_file.h"
#include "cmd/systems/containers/layers.h"
#include "tests/fuzz/target.h"

using namespace mneme;
using fuzz::require;
namespace fs = std::filesystem;

namespace {

std::string header_of(char kind, const std::string& path, const std::string& target) {
  constexpr size_t kNameBytes = 100, kChecksumAt = 148;
  const auto field = [](std::string text) { return text.resize(kNameBytes), text; };
  std::string header = fmt::format("{}0000777 0000000 0000000 00000000000 00000000000         {}{}", field(path),
                                   kind == 'd'   ? '5'
                                   : kind == 's' ? '2'
                                   : kind == 'h' ? '1'
                                                 : '0',
                                   field(target));
  const unsigned sum =
      std::accumulate(header.begin(), header.end(), 0u, [](unsigned all, unsigned char c) { return all + c; });
  header.replace(kChecksumAt, 7, fmt::format("{:06o}{}", sum, '\0'));
  header.resize(512);
  return header;
}

// Returns whether all layers were accepted.
bool unpack(std::string text) {
  std::string outer = fs::temp_directory_path() / "mneme-layers-XXXXXX";
  require(::mkdtemp(outer.data()) != nullptr, "there is a temporary folder");
  const fs::path image = fs::path(outer) / "image", kept = fs::path(outer) / "kept";
  fs::create_directory(image);
  std::ofstream(kept) << "kept";
  const fs::perms mode = fs::status(kept).permissions();
  for (size_t at = 0; (at = text.find('@', at)) != std::string::npos; at += outer.size()) text.replace(at, 1, outer);

  cmd::Unpacker unpacker(image, [](uint64_t) {});
  bool is_accepted = true;
  std::string layer;
  text += "\n\n";
  for (const std::string_view line : cmd::lines_of(text)) {
    const size_t blank = std::min(line.find(' ', 1), line.size());
    if (!line.empty()) {
      layer += header_of(line[0], std::string(line.substr(1, blank - 1)),
                         std::string(line.substr(std::min(blank + 1, line.size()))));
      continue;
    }
    std::string_view rest = layer.append(1024, '\0');
    is_accepted &=
        unpacker.add_layer([&]() -> Result<std::string_view> { return std::exchange(rest, ""); }).has_value();
    layer.clear();
  }
  require(std::distance(fs::directory_iterator(outer), {}) == 2 && fs::is_directory(image),
          "no name comes or goes outside");
  require(fs::file_size(kept) == 4 && fs::hard_link_count(kept) == 1 && fs::status(kept).permissions() == mode,
          "a file outside stays");
  fs::remove_all(outer);
  return is_accepted;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  unpack(std::string(data, data + std::min<size_t>(size, 500)));
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  require(unpack("da\nfa/f\nha/g a/f\nsl /a\n\nfl/.wh.f\nfa/.wh..wh..opq") && !unpack("f../new"), "headers are valid");
  return {"sup ..\nfup/new\nfup/kept\n\nfup/.wh.kept", "sout @\nfout/new\ndout/kept\n\nfout/.wh..wh..opq",
          "sk @/kept\nfk\nsk ../kept\ndk\nhh k", "sup ../..\nhh up/kept\nhi @/kept\nhj ../kept",
          "da\nfa/.wh...\nf.wh...\nf.wh..\nf@/new\nfa/../../new"};
}
