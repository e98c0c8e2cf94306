#include "core/kv/commands/hyperloglog/sketch.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <cstring>
#include <numbers>

#include "core/base/bytes.h"
#include "core/kv/commands/replying.h"

namespace mneme::kv::hyperloglog {

namespace {

constexpr int kIndexBits = 14;
constexpr size_t kRegisters = size_t{1} << kIndexBits;
constexpr int kMaxPosition = 64 - kIndexBits + 1;
constexpr size_t kRegisterBits = 6;
constexpr unsigned kRegisterMask = (1U << kRegisterBits) - 1;

constexpr size_t kHeaderSize = 16;
constexpr std::string_view kDenseHeader("HYLL\0\0\0\0\0\0\0\0\0\0\0\x80", kHeaderSize);
constexpr std::string_view kSparseHeader("HYLL\1\0\0\0\0\0\0\0\0\0\0\x80", kHeaderSize);
constexpr size_t kSignatureSize = 5;  // the part of a header that tells the form
constexpr size_t kDenseSize = kRegisters * kRegisterBits / 8;
constexpr size_t kMaxSparseSize = 3000;  // with the header; the default of Redis

constexpr uint8_t kValueRun = 0x80;
constexpr uint8_t kLongZeroRun = 0x40;
constexpr size_t kMaxShortZeroRun = 64;
constexpr size_t kMaxValueRun = 4;
constexpr uint8_t kMaxSparseValue = 32;

// MurmurHash64A, with the seed that the format prescribes.
uint64_t hash_element(std::string_view bytes) {
  constexpr uint64_t kSeed = 0xadc83b19;
  constexpr uint64_t kFactor = 0xc6a4a7935bd1e995;
  const auto scrambled = [](uint64_t word) { return word ^ word >> 47; };
  uint64_t hash = kSeed ^ bytes.size() * kFactor;
  while (!bytes.empty()) {
    uint64_t word = 0;
    const size_t size = std::min(bytes.size(), sizeof word);
    std::memcpy(&word, bytes.data(), size);
    bytes.remove_prefix(size);
    hash = (hash ^ (size == sizeof word ? scrambled(word * kFactor) * kFactor : word)) * kFactor;
  }
  return scrambled(scrambled(hash) * kFactor);
}

// Eight registers of the dense form.
constexpr size_t kGroupBytes = 6;
uint64_t group_at(std::string_view dense, size_t at) {
  const uint8_t* bytes = as_bytes(dense).data() + at;
  return load_le<uint32_t>(bytes) | uint64_t{load_le<uint16_t>(bytes + 4)} << 32;
}

// Returns the pairwise maxima of the registers 0, 2, 4 and 6 of two groups. The bit above a register survives the
// subtraction unless the register of `a` is less.
uint64_t greater_of_even(uint64_t a, uint64_t b) {
  constexpr uint64_t kEven = 0x03f'03f'03f'03f, kAbove = 0x040'040'040'040;
  const uint64_t survivors = (((a & kEven) | kAbove) - (b & kEven)) & kAbove;
  const uint64_t of_a = survivors - (survivors >> kRegisterBits);
  return (a & of_a) | (b & kEven & ~of_a);
}

// Two adjacent bytes of the dense form that contain a register.
class Window {
 public:
  Window(std::string_view dense, size_t index)
      : at_(std::min(index * kRegisterBits / 8, kDenseSize - sizeof bits_)), shift_(index * kRegisterBits - 8 * at_) {
    std::memcpy(&bits_, dense.data() + at_, sizeof bits_);
  }
  uint8_t value() const { return bits_ >> shift_ & kRegisterMask; }
  void write(std::string& dense, uint8_t value) {
    bits_ = (bits_ & ~(kRegisterMask << shift_)) | unsigned{value} << shift_;
    std::memcpy(dense.data() + at_, &bits_, sizeof bits_);
  }

 private:
  size_t at_;
  size_t shift_;
  uint16_t bits_ = 0;
};

void append_zero_run(std::string& out, size_t length) {
  if (length > kMaxShortZeroRun) out += static_cast<char>(kLongZeroRun | (length - 1) >> 8);
  if (length > 0) out += static_cast<char>(length - 1);
}

// The estimator is Otmar Ertl's improved raw estimator, with its two series for empty and for saturated registers.
//
// IEEE 754 prescribes the result of each operation here, the square root included. Each product that is added to
// something has a power of two as a factor and is exact, so fused multiply-adds cannot change a result either.

// x + the sum of x^(2^k) * 2^(k-1) for k >= 1. x is below 1.
double sigma(double x) {
  double sum = x;
  for (double weight = 1;; weight *= 2) {
    x *= x;
    const double next = sum + x * weight;
    if (next == sum) return sum;
    sum = next;
  }
}

// (1 - x - the sum of (1 - x^(2^-k))^2 * 2^-k for k >= 1) / 3.
double tau(double x) {
  if (x == 0) return 0;
  double sum = 1 - x;
  for (double weight = 0.5;; weight /= 2) {
    x = std::sqrt(x);
    const double next = sum - (1 - x) * (1 - x) * weight;
    if (next == sum) return sum / 3;
    sum = next;
  }
}

}  // namespace

Result<Sketch> Sketch::decode(std::string_view bytes) {
  Sketch sketch;
  if (bytes.size() == kHeaderSize + kDenseSize && bytes.starts_with(kDenseHeader.substr(0, kSignatureSize))) {
    sketch.dense_ = bytes.substr(kHeaderSize);
  } else if (bytes.size() >= kHeaderSize && bytes.starts_with(kSparseHeader.substr(0, kSignatureSize))) {
    TRY(sketch.decode_runs(bytes.substr(kHeaderSize)));
  } else {
    return rejected("WRONGTYPE Key is not a valid HyperLogLog string value.");
  }
  return sketch;
}

Result<void> Sketch::decode_runs(std::string_view runs) {
  size_t index = 0;
  size_t at = 0;
  while (at < runs.size() && index < kRegisters) {
    const auto byte = static_cast<uint8_t>(runs[at++]);
    if (byte >= kValueRun) {
      const auto value = static_cast<uint8_t>((byte - kValueRun) / kMaxValueRun + 1);
      for (size_t i = 0; i <= byte % kMaxValueRun; ++i) sparse_.push_back({static_cast<uint16_t>(index++), value});
    } else if (byte < kLongZeroRun) {
      index += byte + 1;
    } else if (at < runs.size()) {
      index += ((byte - kLongZeroRun) << 8 | static_cast<uint8_t>(runs[at++])) + 1;
    }
  }
  if (at != runs.size() || index != kRegisters) return rejected("INVALIDOBJ Corrupted HLL object detected");
  return {};
}

std::string Sketch::encode() const {
  if (is_dense()) return std::string(kDenseHeader) + dense_;
  if (std::string bytes = std::string(kSparseHeader) + encode_runs(); bytes.size() <= kMaxSparseSize) return bytes;
  Sketch dense = *this;
  dense.make_dense();
  return dense.encode();
}

std::string Sketch::encode_runs() const {
  std::string runs;
  size_t covered = 0;  // registers
  size_t run_length = 0;
  uint8_t run_value = 0;
  for (const auto [index, value] : sparse_) {
    if (index == covered && value == run_value && run_length < kMaxValueRun) {
      ++runs.back();
      ++run_length;
    } else {
      append_zero_run(runs, index - covered);
      runs += static_cast<char>(kValueRun + (value - 1) * kMaxValueRun);
      run_length = 1;
      run_value = value;
    }
    covered = index + 1;
  }
  append_zero_run(runs, kRegisters - covered);
  return runs;
}

bool Sketch::add(std::string_view element) {
  const uint64_t hash = hash_element(element);
  const int position = std::min(std::countr_zero(hash >> kIndexBits) + 1, kMaxPosition);
  return raise({static_cast<uint16_t>(hash % kRegisters), static_cast<uint8_t>(position)});
}

void Sketch::merge(const Sketch& other) {
  if (!is_dense() && sparse_.empty()) {
    *this = other;
    return;
  }
  for (const Register one : other.sparse_) raise(one);
  if (!other.is_dense()) return;
  make_dense();
  // Local copies; otherwise the compiler would reload the addresses of the strings after each store.
  char* const merged = dense_.data();
  const std::string_view added = other.dense_;
  for (size_t at = 0; at < kDenseSize; at += kGroupBytes) {
    const uint64_t own = group_at({merged, kDenseSize}, at), others = group_at(added, at);
    const uint64_t greater =
        greater_of_even(own, others) | greater_of_even(own >> kRegisterBits, others >> kRegisterBits) << kRegisterBits;
    store_le(reinterpret_cast<uint8_t*>(merged + at), static_cast<uint32_t>(greater));
    store_le(reinterpret_cast<uint8_t*>(merged + at + 4), static_cast<uint16_t>(greater >> 32));
  }
}

bool Sketch::raise(Register raised) {
  if (raised.value > kMaxSparseValue || sparse_.size() > kMaxSparseSize) make_dense();
  if (is_dense()) {
    Window window(dense_, raised.index);
    if (window.value() >= raised.value) return false;
    window.write(dense_, raised.value);
    return true;
  }
  auto place = std::ranges::lower_bound(sparse_, raised.index, {}, &Register::index);
  if (place == sparse_.end() || place->index != raised.index) place = sparse_.insert(place, {raised.index, 0});
  if (place->value >= raised.value) return false;
  place->value = raised.value;
  return true;
}

void Sketch::make_dense() {
  dense_.resize(kDenseSize);
  for (const auto [index, value] : sparse_) Window(dense_, index).write(dense_, value);
  sparse_.clear();
}

int64_t Sketch::estimate() const {
  std::array<uint32_t, kRegisterMask + 1> with_value{};
  for (const Register one : sparse_) ++with_value[one.value];
  for (size_t at = 0; at < dense_.size(); at += kGroupBytes) {
    const uint64_t group = group_at(dense_, at);
    for (size_t shift = 0; shift < 8 * kGroupBytes; shift += kRegisterBits)
      ++with_value[group >> shift & kRegisterMask];
  }
  const auto zeros = static_cast<uint32_t>(is_dense() ? with_value[0] : kRegisters - sparse_.size());
  if (zeros == kRegisters) return 0;
  constexpr double kAll = kRegisters;
  double sum = kAll * tau(1 - with_value[kMaxPosition] / kAll);
  for (int value = kMaxPosition - 1; value > 0; --value) sum = (sum + with_value[value]) / 2;
  sum += kAll * sigma(zeros / kAll);
  constexpr double kScale = std::numbers::log2e / 2 * kAll * kAll;
  if (sum <= kScale / 0x1p63) return INT64_MAX;  // only for registers that no elements have produced
  const double count = kScale / sum;
  const auto whole = static_cast<int64_t>(count);
  return whole + (count - static_cast<double>(whole) >= 0.5 ? 1 : 0);
}

}  // namespace mneme::kv::hyperloglog
