// Vectors in memory, and their distances as RediSearch defines them: the squared Euclidean one, or 1 minus the inner
// product or the cosine.
#pragma once

#include <cmath>
#include <cstring>
#include <vector>

#include "core/kv/commands/indexes/schema.h"
#include "core/search/index/distance.h"

namespace mneme::search {

// The length, and behind it the bytes of the floats or doubles.
using Vector = std::vector<double>;

class Metric {
 public:
  explicit Metric(const kv::indexes::VectorOptions& options)
      : options_(options),
        sum_(options.metric == kv::indexes::Metric::kL2 ? sum_of_squared_differences(options.has_doubles)
                                                        : sum_of_products(options.has_doubles)) {}

  const kv::indexes::VectorOptions& options() const { return options_; }

  // Empty: the bytes have another size, or a number or the length is not finite.
  Vector vector_of(std::string_view bytes) const {
    if (bytes.size() != options_.bytes()) return {};
    Vector vector(1 + (bytes.size() + sizeof(double) - 1) / sizeof(double));
    std::memcpy(&vector[1], bytes.data(), bytes.size());
    vector[0] = std::sqrt(sum_(&vector[1], &vector[1], options_.dimensions));  // 0 for L2, which needs no length
    return std::isfinite(vector[0]) ? vector : Vector();
  }

  // Asks for both ends, which often lie in different pages. The processor finds the rest by itself.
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
  const kv::indexes::VectorOptions options_;
  const VectorSum sum_;
};

}  // namespace mneme::search
