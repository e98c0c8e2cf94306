// Encrypts and authenticates the frames that one side of a peer connection sends.
//
// Each direction of a connection has its own key, and each frame has a number. A frame that was repeated, reordered,
// sent back to its sender or copied from another connection therefore has a wrong code. The header has a code of its
// own, so the receiver detects a changed length before it waits for that many bytes.
//
//   code of a header   AES-128 (header key) of (frame number u64, first 8 bytes of the header); its first 8 bytes
//   body and its code  AES-128-GCM (NIST SP 800-38D; body key); initialization vector: the frame number
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <span>

struct evp_cipher_ctx_st;  // openssl/evp.h

namespace mneme::protocol {

struct FrameKey {
  std::array<uint8_t, 16> header{};
  std::array<uint8_t, 16> body{};

  bool operator==(const FrameKey&) const = default;
};

class FrameCipher {
 public:
  using HeaderCode = std::array<uint8_t, 8>;
  using BodyCode = std::array<uint8_t, 16>;

  explicit FrameCipher(const FrameKey& key);

  // `header` points to the 8 bytes that the code covers.
  HeaderCode of_header(uint64_t number, const uint8_t* header);
  // Encrypts `body` in place. A sender must use each number only once: if GCM reuses an initialization vector, an
  // attacker can read both bodies and forge codes.
  BodyCode seal(uint64_t number, std::span<uint8_t> body);
  // Decrypts `body` in place. False: the code is wrong, and the bytes of `body` must not be used.
  [[nodiscard]] bool open(uint64_t number, std::span<uint8_t> body, BodyCode code);

 private:
  enum class Direction : uint8_t { kOpen = 0, kSeal = 1 };  // the values of EVP_CipherInit_ex()
  void transform(Direction direction, uint64_t number, std::span<uint8_t> body);

  struct Free {
    void operator()(evp_cipher_ctx_st* context) const;
  };
  std::unique_ptr<evp_cipher_ctx_st, Free> header_;
  std::unique_ptr<evp_cipher_ctx_st, Free> body_;
};

// Compares two codes of `size` bytes in a time that does not depend on their content.
bool equal_codes(const uint8_t* a, const uint8_t* b, size_t size);

}  // namespace mneme::protocol
