// A HyperLogLog sketch, which estimates the number of distinct elements with a standard error of 0.81 %.
//
// A sketch is stored as a string in the format of Redis, so GET and SET can move it between the two:
//
//   bytes   content
//   0-3     "HYLL"
//   4       0: dense, 1: sparse
//   5-7     zero
//   8-15    the estimate, little-endian; outdated if the highest bit is set, as it is in all strings written here
//   16-     dense:  16,384 registers of 6 bits, the lowest bits first
//           sparse: runs of equal registers, which cover all 16,384:
//                     00nnnnnn            n + 1 zeros
//                     01nnnnnn nnnnnnnn   n + 1 zeros
//                     1vvvvvnn            n + 1 times the value v + 1
//
// The lowest 14 bits of an element's hash select a register. The register keeps the greatest position, from 1, at which
// the remaining bits of such a hash had their lowest 1. Errors are replies (core/kv/commands/replying.h).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/error.h"

namespace mneme::kv::hyperloglog {

class Sketch {
 public:
  // Clients can write any string, so everything is checked.
  static Result<Sketch> decode(std::string_view bytes);
  std::string encode() const;

  // Returns false if no register has changed.
  bool add(std::string_view element);
  void merge(const Sketch& other);
  // The same number on every machine, and the same as in Redis.
  int64_t estimate() const;

 private:
  struct Register {
    uint16_t index;
    uint8_t value;
  };

  bool is_dense() const { return !dense_.empty(); }
  bool raise(Register raised);
  void make_dense();
  Result<void> decode_runs(std::string_view runs);
  std::string encode_runs() const;

  // At most one of these two has elements.
  std::vector<Register> sparse_;  // The registers that are not zero, sorted by index.
  std::string dense_;             // The registers in the stored dense form.
};

}  // namespace mneme::kv::hyperloglog
