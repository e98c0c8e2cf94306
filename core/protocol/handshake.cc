#include "core/protocol/handshake.h"

#include <fmt/format.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <algorithm>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/protocol/first_byte.h"

namespace mneme::protocol {

namespace {

constexpr std::string_view kMagic = "\xD7mneme";
static_assert(static_cast<uint8_t>(kMagic[0]) == kPeerFirstByte);

constexpr size_t kChecksumBytes = 8;
constexpr size_t kSentenceOffset = kRefusalBytes - kChecksumBytes;

// Each use of the secret has a label. All labels have the same length, so the HMAC inputs of two uses always differ.
constexpr std::string_view kConnecting = "mneme peer 3 connecting ";
constexpr std::string_view kAccepting = "mneme peer 3 accepting  ";
constexpr std::string_view kKeysOfConnecting = "mneme peer 3 keys there ";
constexpr std::string_view kKeysOfAccepting = "mneme peer 3 keys back  ";
static_assert(kConnecting.size() == kAccepting.size() && kConnecting.size() == kKeysOfConnecting.size() &&
              kConnecting.size() == kKeysOfAccepting.size());

std::unexpected<Error> bad(ErrorCode code, std::string_view what) {
  return fail(code, fmt::format("peer connection: {}", what));
}

void put_checksum(std::string& out) {
  const uint64_t sum = xxh3(out);
  Writer(out).u64(sum);
}

bool checks(std::string_view bytes) {
  const std::string_view covered = bytes.substr(0, bytes.size() - kChecksumBytes);
  return xxh3(covered) == load_le<uint64_t>(as_bytes(bytes).data() + covered.size());
}

}  // namespace

// --- Greetings and refusals

std::string encode(const Greeting& greeting) {
  std::string out;
  Writer w(out);
  w.raw(kMagic);
  w.u16(greeting.min_version);
  w.u16(greeting.max_version);
  w.u8(1);
  w.u8(static_cast<uint8_t>(greeting.processor));
  w.u32(0);
  for (uint64_t word : greeting.nonce) w.u64(word);
  w.u64(0);
  put_checksum(out);
  CHECK(out.size() == kGreetingBytes);
  return out;
}

Result<Greeting> decode_greeting(std::string_view bytes) {
  CHECK(bytes.size() == kGreetingBytes);
  if (!bytes.starts_with(kMagic)) return bad(ErrorCode::kInvalid, "the other side is not a Mneme node");
  if (!checks(bytes)) return bad(ErrorCode::kCorrupt, "the checksum of the greeting is wrong");
  Reader r(bytes.substr(kMagic.size()));
  Greeting greeting;
  greeting.min_version = r.u16();
  greeting.max_version = r.u16();
  r.raw(1);
  greeting.processor = static_cast<Processor>(r.u8());
  r.raw(4);
  for (uint64_t& word : greeting.nonce) word = r.u64();
  return greeting;
}

std::optional<uint16_t> common_version(const Greeting& other) {
  const uint16_t version = std::min(other.max_version, kMaxPeerVersion);
  if (version < other.min_version || version < kMinPeerVersion) return std::nullopt;
  return version;
}

std::string encode_refusal(std::string_view sentence) {
  sentence = sentence.substr(0, kMaxRefusalBytes);
  std::string out;
  Writer w(out);
  w.raw(kMagic);
  w.u16(0);
  w.u8(1);
  w.u8(0);
  w.u16(static_cast<uint16_t>(sentence.size()));
  out.resize(kSentenceOffset);
  w.raw(sentence);
  put_checksum(out);
  return out;
}

bool is_refusal(std::string_view bytes) {
  return bytes.starts_with(kMagic) && bytes.substr(kMagic.size()).starts_with(std::string_view("\0\0\1", 3));
}

size_t refusal_size(std::string_view head) {
  const size_t sentence = load_le<uint16_t>(as_bytes(head).data() + 10);
  return kRefusalBytes + std::min(sentence, kMaxRefusalBytes);
}

Result<std::string> decode_refusal(std::string_view bytes) {
  if (bytes.size() < kRefusalBytes || bytes.size() != refusal_size(bytes) || !checks(bytes))
    return bad(ErrorCode::kCorrupt, "the checksum of a refusal is wrong");
  std::string sentence(bytes.substr(kSentenceOffset, bytes.size() - kRefusalBytes));
  for (char& c : sentence)
    if (c < ' ' || c > '~') c = '?';
  return sentence;
}

// --- Hello and answer

Handshake::Handshake(const std::vector<std::string>& secrets, std::string_view greeting_of_connecting,
                     std::string_view greeting_of_accepting)
    : secrets_(secrets) {
  CHECK(!secrets.empty() && secrets.size() <= 2);
  sent_ += greeting_of_connecting;
  sent_ += greeting_of_accepting;
}

std::array<uint8_t, kProofBytes> Handshake::prove(const std::string& secret, std::string_view label,
                                                  std::string_view fields) const {
  std::string input(label);
  input += sent_;
  input += fields;
  OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, nullptr);  // ignore openssl.cnf and OPENSSL_CONF
  std::array<uint8_t, kProofBytes> proof;
  unsigned size = 0;
  CHECK(HMAC(EVP_sha256(), secret.data(), static_cast<int>(secret.size()), as_bytes(input).data(), input.size(),
             proof.data(), &size) &&
        size == proof.size());
  return proof;
}

std::string Handshake::hello(const Hello& hello) {
  std::string out;
  Writer w(out);
  w.u8(static_cast<uint8_t>(hello.purpose));
  w.raw(std::string_view("\0\0\0", 3));
  w.u32(hello.founding_settings);
  w.id(hello.cluster);
  w.id(hello.sender);
  w.id(hello.incarnation);
  w.id(hello.receiver);
  const std::string fields = out;
  for (const std::string& secret : secrets_) w.raw(prove(secret, kConnecting, fields));
  out.resize(kHelloBytes);
  sent_ += out;
  return out;
}

Result<Hello> Handshake::check_hello(std::string_view bytes) {
  CHECK(bytes.size() == kHelloBytes);
  const std::string_view fields = bytes.substr(0, kHelloBytes - 2 * kProofBytes);
  const uint8_t* proofs = as_bytes(bytes).data() + fields.size();
  for (const std::string& secret : secrets_) {
    const auto expected = prove(secret, kConnecting, fields);
    for (size_t nth : {0, 1})
      if (equal_codes(expected.data(), proofs + nth * kProofBytes, kProofBytes) && !proven_) proven_ = &secret;
  }
  if (!proven_) return bad(ErrorCode::kRefused, "the other side does not prove the cluster secret");
  sent_ += bytes;
  Reader r(fields);
  const uint8_t purpose = r.u8();
  r.raw(3);
  if (purpose < static_cast<uint8_t>(Purpose::kControl) || purpose > static_cast<uint8_t>(Purpose::kJoin))
    return bad(ErrorCode::kUnsupported, fmt::format("unknown purpose {}", purpose));
  Hello hello{.purpose = static_cast<Purpose>(purpose)};
  hello.founding_settings = r.u32();
  hello.cluster = r.id<ClusterId>();
  hello.sender = r.id<NodeId>();
  hello.incarnation = r.id<Incarnation>();
  hello.receiver = r.id<NodeId>();
  return hello;
}

std::string Handshake::answer(const Answer& answer) {
  CHECK(proven_);
  std::string_view refusal;
  if (!answer.accepted) refusal = std::string_view(answer.refusal).substr(0, kMaxRefusalBytes);
  std::string out;
  Writer w(out);
  w.u8(answer.accepted ? 0 : 1);
  w.u8(0);
  w.u16(static_cast<uint16_t>(refusal.size()));
  w.u32(0);
  w.id(answer.cluster);
  w.id(answer.sender);
  w.id(answer.incarnation);
  w.raw(refusal);
  w.raw(prove(*proven_, kAccepting, std::string(out)));
  sent_ += out;
  return out;
}

Result<size_t> Handshake::answer_size(std::string_view head) {
  const size_t refusal = load_le<uint16_t>(as_bytes(head).data() + 2);
  if (refusal > kMaxRefusalBytes) return bad(ErrorCode::kCorrupt, "the reply is too long");
  return kAnswerHeadBytes + refusal + kProofBytes;
}

Result<Answer> Handshake::check_answer(std::string_view bytes) {
  if (bytes.size() < kAnswerHeadBytes + kProofBytes || TRY(answer_size(bytes)) != bytes.size())
    return bad(ErrorCode::kCorrupt, "the reply does not have the length that it states");
  const std::string_view fields = bytes.substr(0, bytes.size() - kProofBytes);
  for (const std::string& secret : secrets_) {
    const auto expected = prove(secret, kAccepting, fields);
    if (equal_codes(expected.data(), as_bytes(bytes).data() + fields.size(), kProofBytes)) proven_ = &secret;
  }
  if (!proven_) return bad(ErrorCode::kRefused, "the other side does not prove the cluster secret");
  sent_ += bytes;
  Reader r(fields);
  const uint8_t status = r.u8();
  r.raw(7);
  if (status > 1) return bad(ErrorCode::kUnsupported, fmt::format("unknown status {}", status));
  Answer answer{.accepted = status == 0};
  answer.cluster = r.id<ClusterId>();
  answer.sender = r.id<NodeId>();
  answer.incarnation = r.id<Incarnation>();
  answer.refusal = fields.substr(kAnswerHeadBytes);
  return answer;
}

Handshake::Keys Handshake::keys() const {
  CHECK(proven_);
  auto derive = [&](std::string_view label) {
    const auto bytes = prove(*proven_, label, {});
    FrameKey key;
    std::copy_n(bytes.begin(), key.header.size(), key.header.begin());
    std::copy_n(bytes.begin() + key.header.size(), key.body.size(), key.body.begin());
    return key;
  };
  return {derive(kKeysOfConnecting), derive(kKeysOfAccepting)};
}

}  // namespace mneme::protocol
