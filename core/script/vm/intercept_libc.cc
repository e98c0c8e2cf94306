// Intercepts Lua's calls of the C library where a result could differ between machines, or the time is not constant.
//
// The last bit of pow() or sin() depends on the version of libm and on the processor. MPFR rounds correctly, so each of
// its functions has only one possible result.
#include <cstdarg>
#include <cstdio>
#include <cstring>

#define MPFR_USE_NO_MACRO
#include <mpfr.h>

#include "core/script/vm/internals.h"
#include "core/script/vm/numbers.h"

namespace mneme::script::intercept {

int compare(const char*, const char*) INTERCEPTS(strcoll);
const char* find_byte(const char*, int) INTERCEPTS(strchr);
int print(char*, const char*, ...) INTERCEPTS(sprintf);
int print_fortified(char*, int, size_t, const char*, ...) INTERCEPTS(__sprintf_chk);
double pow(double, double) INTERCEPTS(pow);
double atan2(double, double) INTERCEPTS(atan2);
double acos(double) INTERCEPTS(acos);
double asin(double) INTERCEPTS(asin);
double atan(double) INTERCEPTS(atan);
double cos(double) INTERCEPTS(cos);
double cosh(double) INTERCEPTS(cosh);
double exp(double) INTERCEPTS(exp);
double log(double) INTERCEPTS(log);
double log10(double) INTERCEPTS(log10);
double sin(double) INTERCEPTS(sin);
double sinh(double) INTERCEPTS(sinh);
double tan(double) INTERCEPTS(tan);
double tanh(double) INTERCEPTS(tanh);

namespace {

// Each of Lua's formats is one conversion, and its buffer is large enough.
int print_one(char* out, const char* format, va_list argument) {
  const std::string_view conversion = format;
  if (conversion == LUA_NUMBER_FMT) {
    const NumberText text(va_arg(argument, double), NumberText::kLuaDigits);
    out[text.view().copy(out, text.view().size())] = '\0';
    return static_cast<int>(text.view().size());
  }
  int size = 0;
  if (conversion == "%p") {
    size = std::sprintf(out, "0x%08x", Heap::offset_of(va_arg(argument, void*)));
  } else if (std::string_view("eEfgG").contains(conversion.back())) {
    size = std::sprintf(out, format, with_plain_nan(va_arg(argument, double)));
  } else {
    size = std::vsprintf(out, format, argument);
  }
  charge(cost::kNumberText + 2 * static_cast<uint64_t>(size));
  return size;
}

class Real {
 public:
  explicit Real(double number) {
    mpfr_init2(value_, std::numeric_limits<double>::digits);
    mpfr_set_d(value_, number, MPFR_RNDN);
  }
  ~Real() { mpfr_clear(value_); }
  Real(const Real&) = delete;
  Real& operator=(const Real&) = delete;
  mpfr_ptr get() { return value_; }

 private:
  mpfr_t value_;
};

double correctly_rounded(auto function, auto... arguments) {
  charge(cost::kTranscendental);
  Real result(0);
  function(result.get(), Real(arguments).get()..., MPFR_RNDN);
  return mpfr_get_d(result.get(), MPFR_RNDN);
}

}  // namespace

int compare(const char* a, const char* b) {
  size_t same = 0;
  while (a[same] == b[same] && a[same] != '\0') ++same;
  charge(cost::of_scanning(same));
  return static_cast<uint8_t>(a[same]) - static_cast<uint8_t>(b[same]);
}

// Charges for long strings, because the collector searches the __mode of every table. Short strings are free: for Lua's
// own constants, a compiler may leave out the call.
const char* find_byte(const char* text, int byte) {
  constexpr size_t kFreeBytes = 256;
  if (const size_t size = std::strlen(text); size > kFreeBytes) charge(cost::of_copying(size));
  return std::strchr(text, byte);
}

int print(char* out, const char* format, ...) {
  va_list argument;
  va_start(argument, format);
  const int size = print_one(out, format, argument);
  va_end(argument);
  return size;
}

int print_fortified(char* out, int, size_t, const char* format, ...) {
  va_list argument;
  va_start(argument, format);
  const int size = print_one(out, format, argument);
  va_end(argument);
  return size;
}

double pow(double base, double exponent) {
  // Most powers in scripts, such as 2^attempts, are integers that need no rounding.
  if (is_int64(base) && is_int64(exponent) && exponent >= 0 && exponent <= 64) {
    const auto factors = static_cast<uint64_t>(exponent);
    charge(factors);
    double product = 1;
    for (uint64_t i = 0; i < factors; ++i) product *= base;
    if (base == 2 || std::abs(product) < 0x1p53) return product;
  }
  return correctly_rounded(mpfr_pow, base, exponent);
}

double atan2(double y, double x) { return correctly_rounded(mpfr_atan2, y, x); }
double acos(double x) { return correctly_rounded(mpfr_acos, x); }
double asin(double x) { return correctly_rounded(mpfr_asin, x); }
double atan(double x) { return correctly_rounded(mpfr_atan, x); }
double cos(double x) { return correctly_rounded(mpfr_cos, x); }
double cosh(double x) { return correctly_rounded(mpfr_cosh, x); }
double exp(double x) { return correctly_rounded(mpfr_exp, x); }
double log(double x) { return correctly_rounded(mpfr_log, x); }
double log10(double x) { return correctly_rounded(mpfr_log10, x); }
double sin(double x) { return correctly_rounded(mpfr_sin, x); }
double sinh(double x) { return correctly_rounded(mpfr_sinh, x); }
double tan(double x) { return correctly_rounded(mpfr_tan, x); }
double tanh(double x) { return correctly_rounded(mpfr_tanh, x); }

}  // namespace mneme::script::intercept
