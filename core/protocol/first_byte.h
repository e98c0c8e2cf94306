// Detects the protocol of a connection from the first byte that the client sends. All protocols share one port.
#pragma once

#include <cstdint>
#include <string_view>

namespace mneme::protocol {

enum class Protocol : uint8_t {
  kResp,     // RESP array or inline command: core/protocol/resp.h
  kSexp,     // length-prefixed S-expressions: core/protocol/sexp.h
  kPeer,     // another node: core/protocol/peer.h
  kTls,      // a TLS handshake record
  kUnknown,  // close the connection
};

inline constexpr uint8_t kPeerFirstByte = 0xD7;  // not ASCII, not 0, not TLS
inline constexpr uint8_t kTlsFirstByte = 0x16;   // ContentType handshake, RFC 8446 section 5.1

// What a node that requires TLS answers to all other protocols.
inline constexpr std::string_view kTlsNeeded = "-DENIED this node accepts only TLS; use --tls or rediss://\r\n";

// An inline command, which may be an empty line, can begin with any printable character or blank, so all of these mean
// RESP. An S-expression frame is shorter than 16 MiB, so the first byte of its big-endian length is 0. The other
// control characters begin a longer frame, whose sender gets an error that names the limit.
[[nodiscard]] constexpr Protocol detect(uint8_t first) {
  if (first == kPeerFirstByte) return Protocol::kPeer;
  if (first == kTlsFirstByte) return Protocol::kTls;
  bool blank = first == ' ' || (first >= '\t' && first <= '\r');
  if (first < ' ' && !blank) return Protocol::kSexp;
  return blank || (first > ' ' && first < 0x7f) ? Protocol::kResp : Protocol::kUnknown;
}

}  // namespace mneme::protocol
