// Turns a function into a client command: its parameters come from the command line, and its result is printed.
//
//   {"add KEY AMOUNT", "Add to a counter",
//    [](Env& env, const message::Cluster& cluster, const std::string& key, int64_t amount) {
//      return message::Client(env).call(cluster.server(1), Add{key, amount}, 1s);
//    }}
//
// The parameters after the first two are strings and integers. The function returns a Result or a message::Answer. Its
// value is printed as one line, a vector as one line per element, and void and message::Done not at all.
#pragma once

#include <functional>
#include <limits>
#include <span>
#include <string>
#include <tuple>
#include <vector>

#include "core/base/text.h"
#include "core/env/env.h"
#include "core/message/answer.h"
#include "core/message/cluster.h"
#include "core/message/codec.h"

namespace mneme::runtime {

struct Command {
  using Lines = std::vector<std::string>;

  template <class F>
  Command(std::string words, std::string description, F fn) : usage(std::move(words)), what(std::move(description)) {
    wrap(std::function(std::move(fn)));
  }

  std::string usage;  // the command's name, and a word for each parameter
  std::string what;
  size_t parameters = 0;
  std::function<Result<Lines>(Env&, const message::Cluster&, std::span<const std::string> arguments)> run;

 private:
  template <class Returned, class Cluster, class... Parameters>
  void wrap(std::function<Returned(Env&, Cluster, Parameters...)> fn) {
    parameters = sizeof...(Parameters);
    run = [fn = std::move(fn)](Env& env, const message::Cluster& cluster,
                               std::span<const std::string> arguments) -> Result<Lines> {
      std::tuple<std::remove_cvref_t<Parameters>...> values;
      MNEME_TRY(std::apply([&](auto&... each) { return parse(arguments, each...); }, values));
      const Returned result = std::apply([&](auto&... each) { return fn(env, cluster, each...); }, values);
      if (!result) return std::unexpected(result.error());
      Lines lines;
      if constexpr (!std::is_same_v<Returned, Result<void>>) print(lines, *result);
      return lines;
    };
  }

  static Result<void> parse(std::span<const std::string> /*arguments*/) { return {}; }
  template <class T, class... Others>
  static Result<void> parse(std::span<const std::string> arguments, T& value, Others&... others) {
    const std::string& text = arguments.front();
    if constexpr (std::is_integral_v<T>) {
      const std::optional<T> number = whole_number<T>(text);
      if (!number)
        return fail(ErrorCode::kInvalid, fmt::format("'{}' is not a whole number from {} to {}", text,
                                                     std::numeric_limits<T>::min(), std::numeric_limits<T>::max()));
      value = *number;
    } else {
      value = text;
    }
    return parse(arguments.subspan(1), others...);
  }

  static void print(Lines& /*lines*/, message::Done /*done*/) {}
  static void print(Lines& lines, const std::string& text) { lines.push_back(text); }
  template <class T>
  static void print(Lines& lines, const std::vector<T>& elements) {
    for (const T& element : elements) print(lines, element);
  }
  template <class T>
  static void print(Lines& lines, const T& value) {
    lines.push_back(message::describe(value, SIZE_MAX));
  }
};

}  // namespace mneme::runtime
