#include <openssl/sha.h>

#include <array>

#include "core/base/check.h"
#include "core/script/interpreter.h"

namespace mneme::script {

std::string sha1_hex(std::string_view bytes) {
  std::array<unsigned char, SHA_DIGEST_LENGTH> digest{};
  // SHA1() looks the algorithm up by name, which takes longer than hashing a short script.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
  SHA_CTX context;
  CHECK(SHA1_Init(&context) && SHA1_Update(&context, bytes.data(), bytes.size()) &&
        SHA1_Final(digest.data(), &context));
#pragma GCC diagnostic pop
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string hex;
  hex.reserve(2 * digest.size());
  for (const unsigned char byte : digest) (hex += kDigits[byte >> 4]) += kDigits[byte & 15];
  return hex;
}

}  // namespace mneme::script
