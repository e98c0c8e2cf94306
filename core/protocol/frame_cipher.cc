#include "core/protocol/frame_cipher.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>

#include "core/base/bytes.h"
#include "core/base/check.h"

namespace mneme::protocol {

void FrameCipher::Free::operator()(evp_cipher_ctx_st* context) const { EVP_CIPHER_CTX_free(context); }

// CHECK is enough in this file: the calls fail only if memory is exhausted or the library lacks AES, and then the node
// cannot run.
FrameCipher::FrameCipher(const FrameKey& key) : header_(EVP_CIPHER_CTX_new()), body_(EVP_CIPHER_CTX_new()) {
  OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, nullptr);  // ignore openssl.cnf and OPENSSL_CONF
  CHECK(header_ && EVP_EncryptInit_ex(header_.get(), EVP_aes_128_ecb(), nullptr, key.header.data(), nullptr) == 1);
  CHECK(body_ && EVP_EncryptInit_ex(body_.get(), EVP_aes_128_gcm(), nullptr, key.body.data(), nullptr) == 1);
}

FrameCipher::HeaderCode FrameCipher::of_header(uint64_t number, const uint8_t* header) {
  std::array<uint8_t, 16> block;
  store_le(block.data(), number);
  std::memcpy(block.data() + 8, header, 8);
  int size = 0;
  CHECK(EVP_EncryptUpdate(header_.get(), block.data(), &size, block.data(), block.size()) == 1 && size == 16);
  HeaderCode code;
  std::memcpy(code.data(), block.data(), code.size());
  return code;
}

void FrameCipher::transform(Direction direction, uint64_t number, std::span<uint8_t> body) {
  std::array<uint8_t, 12> vector{};
  store_le(vector.data(), number);
  CHECK(EVP_CipherInit_ex(body_.get(), nullptr, nullptr, nullptr, vector.data(), static_cast<int>(direction)) == 1);
  if (body.empty()) return;
  int size = 0;
  CHECK(EVP_CipherUpdate(body_.get(), body.data(), &size, body.data(), static_cast<int>(body.size())) == 1);
}

FrameCipher::BodyCode FrameCipher::seal(uint64_t number, std::span<uint8_t> body) {
  transform(Direction::kSeal, number, body);
  BodyCode code;
  int size = 0;
  CHECK(EVP_CipherFinal_ex(body_.get(), code.data(), &size) == 1 && size == 0);
  CHECK(EVP_CIPHER_CTX_ctrl(body_.get(), EVP_CTRL_AEAD_GET_TAG, code.size(), code.data()) == 1);
  return code;
}

bool FrameCipher::open(uint64_t number, std::span<uint8_t> body, BodyCode code) {
  transform(Direction::kOpen, number, body);
  CHECK(EVP_CIPHER_CTX_ctrl(body_.get(), EVP_CTRL_AEAD_SET_TAG, code.size(), code.data()) == 1);
  int size = 0;
  return EVP_CipherFinal_ex(body_.get(), code.data(), &size) == 1;
}

bool equal_codes(const uint8_t* a, const uint8_t* b, size_t size) { return CRYPTO_memcmp(a, b, size) == 0; }

}  // namespace mneme::protocol
