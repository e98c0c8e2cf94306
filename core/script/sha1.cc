#include <openssl/crypto.h>
#include <openssl/sha.h>

#include <array>

#include "core/base/check.h"
#include "core/script/interpreter.h"

namespace mneme::script {

std::string sha1_hex(std::string_view bytes) {
  CHECK(OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, nullptr) == 1);
  std::array<unsigned char, SHA_DIGEST_LENGTH> digest{};
  CHECK(SHA1(reinterpret_cast<const unsigned char*>(bytes.data()), bytes.size(), digest.data()) != nullptr);
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string hex;
  hex.reserve(2 * digest.size());
  for (const unsigned char byte : digest) (hex += kDigits[byte >> 4]) += kDigits[byte & 15];
  return hex;
}

}  // namespace mneme::script
