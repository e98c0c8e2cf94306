// Reads and prints the tokens of S-expressions, in the syntax of OCaml's sexplib.
//
// Blanks are space, tab, form feed, LF and CR. (sexplib rejects a CR without LF; this reader accepts it.)
//
// An atom without quotes is a run of bytes other than blanks ( ) " ; and a backslash in it is an ordinary byte. It must
// not contain #| or |#. An atom in quotes may contain any bytes. A backslash in it begins an escape:
//   \n \t \b \r       LF, tab, backspace, CR
//   \\ \" \' \<space> the second byte
//   \ddd              the byte with that decimal value, exactly three digits, at most 255
//   \xHH              the byte with that hexadecimal value, exactly two digits
//   \<LF> \<CR LF>    nothing; the spaces and tabs that follow are skipped, too
//   \<other>          the backslash and that byte
//
// Comments:
//   ;                 to the end of the line
//   #| ... |#         may be nested; a |# inside a quoted atom does not end the comment
//   #;                the next S-expression; `#; #;` the next two
//
// put_sexp_atom() quotes an atom that is empty or contains a blank, a control byte, a byte of 0x7f or above, one of
// ( ) " ; \ or the sequence #| or |#. It then writes \" \\ \n \t \r \b, and \ddd for any other unprintable byte.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

#include "core/base/error.h"
#include "core/store/limits.h"

namespace mneme::protocol {

void put_sexp_atom(std::string& out, std::string_view text);
[[nodiscard]] size_t sexp_atom_size(std::string_view text);  // number of bytes that put_sexp_atom() appends

// Returns the tokens of one complete text, which must outlive the reader. Lists may be nested up to
// limits::kMaxSexpDepth. After kError, next() returns kError again.
class SexpReader {
 public:
  enum class Token : uint8_t { kOpen, kClose, kAtom, kEnd, kError };

  explicit SexpReader(std::string_view text) : text_(text) {}

  [[nodiscard]] Token next();

  // Content of the last kAtom, without quotes and escapes. Valid until next() is called.
  [[nodiscard]] std::string_view atom() const { return atom_; }
  // Offset of the last token in the text.
  [[nodiscard]] size_t position() const { return begin_; }
  // After kError: kInvalid, with the offset in its message.
  [[nodiscard]] const Error& error() const { return error_; }

 private:
  enum class Skip : uint8_t { kToken, kFailed };

  Skip skip_blanks();
  bool skip_block_comment();
  bool read_quoted();
  bool read_unquoted();
  bool read_escape();
  bool counts();
  char at(size_t i) const { return i < text_.size() ? text_[i] : '\0'; }
  Token failed(size_t position, std::string_view what);

  std::string_view text_;
  size_t at_ = 0;                                               // offset of the next byte to read
  size_t begin_ = 0;                                            // offset of the last token
  size_t depth_ = 0;                                            // number of open lists
  std::array<uint64_t, limits::kMaxSexpDepth + 1> left_out_{};  // S-expressions still to skip for `#;`, by depth
  uint64_t leaving_out_ = 0;                                    // sum of left_out_
  std::string_view atom_;                                       // a view into text_ or unescaped_
  std::string unescaped_;                                       // the last quoted atom that has escapes
  Error error_{ErrorCode::kInvalid, {}};                        // empty message: no error so far
};

}  // namespace mneme::protocol
