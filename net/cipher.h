// The encryption of an established connection, which its Channel applies on whichever thread moves the bytes.
//
// One thread at a time calls these functions. After a failure, only close() and failure() are called.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace mneme::net {

class Cipher {
 public:
  virtual ~Cipher() = default;

  enum class Opened : uint8_t { kGoesOn, kEnded, kFailed };
  // Appends to `plain` what the received bytes complete. Returns kEnded if the other side sends nothing more.
  virtual Opened open(std::string_view received, std::string& plain) = 0;
  // Appends the bytes to send for `plain`, which is not empty. Returns false if the encryption has failed.
  virtual bool seal(std::string_view plain, std::string& unsent) = 0;
  // Appends the bytes that end the connection, or that tell the other side of the failure.
  virtual void close(std::string& unsent) = 0;
  virtual std::string failure() const = 0;
};

}  // namespace mneme::net
