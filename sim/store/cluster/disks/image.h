// Copies of directories, which take no virtual time and share their sectors with the original.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "sim/world/disk_state.h"

namespace mneme::sim {

// Maps each path to the file's contents, or to nullopt for a directory.
using DiskImage = std::map<std::string, std::optional<SparseBytes>>;

// What processes see below `directory`, with paths relative to it.
DiskImage image_of(const DiskTree& tree, const std::string& directory = {});
Bytes all_bytes_of(const SparseBytes& file);
SparseBytes file_with(ByteView bytes);
// Adds `part` as a new directory in the root of `image`.
void mount(DiskImage& image, const std::string& directory, const DiskImage& part);
// Replaces all that the disk has, durably. Only while no process runs.
void install(DiskState& disk, const DiskImage& image);

// Returns the path of a file that is not empty, or "" if there is none. Each kind of name is equally likely, however
// many files have such a name.
std::string pick_file(const DiskImage& image, uint64_t choice);
// An offset in [begin, end), if possible in a sector that is not all zeros. Offsets near the first and the last such
// sector's outer edge are likelier, because formats have their headers and footers there.
uint64_t pick_offset(const SparseBytes& bytes, uint64_t begin, uint64_t end, uint64_t choice);
// Flips a bit, or cuts off the end. `bytes` is not empty.
void damage_bytes(SparseBytes& bytes, uint64_t choice);
// Calls damage_bytes() on a file, or removes one. Returns its path, or "" if there is no file.
std::string damage_any_file(DiskImage& image, uint64_t choice);

}  // namespace mneme::sim
