// Sizes as people write them in flags, files and CONFIG SET.
#pragma once

#include <cstdint>
#include <string_view>

#include "core/base/error.h"

namespace mneme {

// Parses a decimal number with an optional unit, such as "512mb", "1.5 GiB" or "2G", and returns bytes. The units are
// those of Redis and Kubernetes, in either case:
//
//   b                               bytes
//   k, m, g, t                      powers of 1000
//   kb, ki, kib, mb, mi, mib, ...   powers of 1024
//
// A number without a unit counts in `bare_unit_bytes`. Leading zeros do not make it octal. Up to six digits may follow
// a decimal point; a fraction of a byte is dropped. kInvalid: another form, or 2^63 bytes or more.
Result<uint64_t> parse_size(std::string_view text, uint64_t bare_unit_bytes = 1);

}  // namespace mneme
