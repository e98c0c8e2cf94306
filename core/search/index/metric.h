// Vectors in memory, and their distances as RediSearch defines them: the squared Euclidean one, or 1 minus the inner
// product or the cosine.
#pragma once

#include <bit>
#include <cmath>
#include <cstring>
#include <vector>

#include "core/base/hash.h"
#include "core/kv/commands/indexes/schema.h"
#include "core/search/index/distance.h"

namespace mneme::search {

// Element 0 is the vector's Euclidean length. The bytes of its floats or doubles follow.
using Vector = std::vector<double>;

class Metric {
 public:
  explicit Metric(const kv::indexes::VectorOptions& options)
      : options_(options),
        sum_(options.metric == kv::indexes::Metric::kL2 ? sum_of_squared_differences(options.has_doubles)
                                                        : sum_of_products(options.has_doubles)) {}

  const kv::indexes::VectorOptions& options() const { return options_; }

  // Returns an empty Vector if the bytes have the wrong size, or if a number or the length is not finite.
  Vector vector_of(std::string_view bytes) const {
    if (bytes.size() != options_.bytes()) return {};
    Vector vector(size());
    std::memcpy(&vector[1], bytes.data(), bytes.size());
    vector[0] = std::sqrt(sum_(&vector[1], &vector[1], options_.dimensions));  // 0 for L2, which needs no length
    return std::isfinite(vector[0]) ? vector : Vector();
  }

  // The number of doubles in a Vector.
  size_t size() const { return 1 + (options_.bytes() + sizeof(double) - 1) / sizeof(double); }

  // Returns a hash that is equal for two vectors that have the same distance from any other, or 0 if all numbers are 0.
  // Takes the data() of a Vector.
  uint64_t identity_of(const double* vector) const {
    // A cosine ignores the length. The rounding hides the errors of dividing by that length.
    constexpr double kSteps = 65'536;
    const bool ignores_length = options_.metric == kv::indexes::Metric::kCosine;
    uint64_t identity = 1;
    bool is_zero = true;
    for (size_t at = 0; at < options_.dimensions; ++at) {
      double number = number_at(vector, at);
      if (ignores_length) number = vector[0] > 0 ? std::round(number / vector[0] * kSteps) : 0;
      is_zero &= number == 0;
      identity = fold(identity, number == 0 ? 0 : std::bit_cast<uint64_t>(number));
    }
    return is_zero ? 0 : identity | 1;
  }

  // Prefetches both ends, which often lie in different pages. The processor prefetches the rest by itself.
  void prefetch(const double* vector) const {
    __builtin_prefetch(vector);
    const size_t last = options_.dimensions / (options_.has_doubles ? 1 : 2);
    __builtin_prefetch(vector + last);
  }

  // Takes the data() of two vectors.
  double distance(const double* a, const double* b) const {
    const double sum = sum_(a + 1, b + 1, options_.dimensions);
    if (options_.metric == kv::indexes::Metric::kL2) return sum;
    if (options_.metric == kv::indexes::Metric::kInnerProduct) return 1 - sum;
    const double lengths = a[0] * b[0];
    return lengths > 0 ? 1 - sum / lengths : 1;
  }

 private:
  double number_at(const double* vector, size_t at) const {
    if (options_.has_doubles) return vector[1 + at];
    float number = 0;
    std::memcpy(&number, reinterpret_cast<const char*>(vector + 1) + at * sizeof number, sizeof number);
    return number;
  }

  const kv::indexes::VectorOptions options_;
  const VectorSum sum_;
};

}  // namespace mneme::search
