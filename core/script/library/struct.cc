// The table `struct`: pack, unpack and size. A format consists of:
//
//   > <         big or little endian from here on; little at first
//   !n          align numbers to at most n bytes from here on
//   b h l in    signed integer of 1, 2, 8 or n (default 4) bytes; B H L In are unsigned, and T is L
//   f d         float, double
//   x           a byte of padding
//   s           a string and a 0
//   cn          n bytes; c0 packs a whole string, and unpacks as many bytes as the number before it says
#include <optional>

#include "core/base/text.h"
#include "core/script/library/binary.h"
#include "core/script/library/libraries.h"

namespace mneme::script {

namespace {

struct StructField {
  enum Kind : uint8_t { kSigned, kUnsigned, kReal, kPadding, kTerminated, kBytes } kind;
  size_t size;
};

// Reads the format in the first argument.
class StructFormat {
 public:
  explicit StructFormat(lua_State* lua) : lua_(lua), rest_(before_zero(text_at(lua, 1))) {
    charge(cost::kValue * rest_.size());
  }

  std::optional<StructField> next() {
    while (!rest_.empty()) {
      const char letter = rest_[0];
      rest_.remove_prefix(1);
      const auto integer = letter == to_lower(letter) ? StructField::kSigned : StructField::kUnsigned;
      switch (letter) {
        case 'b':
        case 'B': return StructField{integer, 1};
        case 'h':
        case 'H': return StructField{integer, 2};
        case 'l':
        case 'L':
        case 'T': return StructField{integer, 8};
        case 'i':
        case 'I': return StructField{integer, take_integer_size()};
        case 'f': return StructField{StructField::kReal, 4};
        case 'd': return StructField{StructField::kReal, 8};
        case 'x': return StructField{StructField::kPadding, 1};
        case 's': return StructField{StructField::kTerminated, 0};
        case 'c': return StructField{StructField::kBytes, take_number(1)};
        case '>': order_ = std::endian::big; break;
        case '<': order_ = std::endian::little; break;
        case '!': take_alignment(); break;
        case ' ': break;
        default: luaL_argerror(lua_, 1, lua_pushfstring(lua_, "invalid format option '%c'", letter));
      }
    }
    return std::nullopt;
  }

  std::endian order() const { return order_; }

  size_t padding_before(StructField field, size_t offset) const {
    if (field.size == 0 || field.kind == StructField::kBytes) return 0;
    const size_t unit = std::min(field.size, alignment_);
    return (unit - (offset & (unit - 1))) & (unit - 1);
  }

 private:
  size_t take_number(size_t otherwise) {
    if (rest_.empty() || !is_digit(rest_[0])) return otherwise;
    const auto number = take_whole_number<int>(rest_);
    if (!number) fail(lua_, "integral size overflow");
    return static_cast<size_t>(*number);
  }

  size_t take_integer_size() {
    constexpr int kMax = 32;
    const size_t size = take_number(4);
    if (size > kMax) fail(lua_, "integral size %d is larger than limit of %d", static_cast<int>(size), kMax);
    return size;
  }

  void take_alignment() {
    alignment_ = take_number(8);
    if (!std::has_single_bit(alignment_)) fail(lua_, "alignment %d is not a power of 2", static_cast<int>(alignment_));
  }

  lua_State* lua_;
  std::string_view rest_;
  std::endian order_ = std::endian::little;
  size_t alignment_ = 1;
};

uint64_t twos_complement(double number) {
  if (number >= 0x1p64) return 0;
  return number >= 0 ? static_cast<uint64_t>(number) : static_cast<uint64_t>(to_int64(number));
}

int struct_pack(lua_State* lua) {
  StructFormat format(lua);
  lua_pushnil(lua);  // This nil is read in place of a missing argument.
  TextBuilder out(lua);
  int index = 2;
  while (const auto field = format.next()) {
    add_unsigned(out, 0, format.padding_before(*field, out.view().size()), format.order());
    switch (field->kind) {
      case StructField::kSigned:
      case StructField::kUnsigned:
        add_unsigned(out, twos_complement(luaL_checknumber(lua, index++)), field->size, format.order());
        break;
      case StructField::kReal: add_real(out, luaL_checknumber(lua, index++), field->size, format.order()); break;
      case StructField::kPadding: out.add('\0'); break;
      case StructField::kTerminated:
      case StructField::kBytes: {
        const std::string_view text = text_at(lua, index++);
        luaL_argcheck(lua, text.size() >= field->size, index, "string too short");
        out.add(field->size == 0 ? text : text.substr(0, field->size));
        if (field->kind == StructField::kTerminated) out.add('\0');
      }
    }
  }
  out.push();
  return 1;
}

void push_struct_field(lua_State* lua, StructField::Kind kind, std::string_view bytes, std::endian order) {
  switch (kind) {
    case StructField::kSigned: return lua_pushnumber(lua, static_cast<double>(read_signed(bytes, order)));
    case StructField::kUnsigned: return lua_pushnumber(lua, static_cast<double>(read_unsigned(bytes, order)));
    case StructField::kReal: return lua_pushnumber(lua, read_real(bytes, order));
    case StructField::kPadding: return;
    case StructField::kTerminated: return push_text(lua, bytes.substr(0, bytes.size() - 1));
    case StructField::kBytes: return push_text(lua, bytes);
  }
}

int struct_unpack(lua_State* lua) {
  StructFormat format(lua);
  const std::string_view data = text_at(lua, 2);
  auto at = static_cast<size_t>(luaL_optinteger(lua, 3, 1));
  if (at-- == 0) luaL_argerror(lua, 3, "offset must be 1 or greater");
  const auto require = [&](size_t size) {
    luaL_argcheck(lua, at <= data.size() && size <= data.size() - at, 2, "data string too short");
  };
  const int arguments = lua_gettop(lua);
  while (auto field = format.next()) {
    at += format.padding_before(*field, at);
    require(field->size);
    luaL_checkstack(lua, 2, "too many results");
    if (field->kind == StructField::kTerminated) {
      field->size = before_zero(data.substr(at)).size() + 1;
      charge(cost::of_copying(field->size));
      if (field->size > data.size() - at) fail(lua, "unfinished string in data");
    } else if (field->kind == StructField::kBytes && field->size == 0) {
      if (lua_gettop(lua) == arguments || lua_isnumber(lua, -1) == 0) fail(lua, "format 'c0' needs a previous size");
      field->size = twos_complement(lua_tonumber(lua, -1));
      lua_pop(lua, 1);
      require(field->size);
    }
    push_struct_field(lua, field->kind, data.substr(at, field->size), format.order());
    at += field->size;
  }
  push_size(lua, at + 1);
  return lua_gettop(lua) - arguments;
}

int struct_size(lua_State* lua) {
  StructFormat format(lua);
  size_t size = 0;
  while (const auto field = format.next()) {
    luaL_argcheck(lua, field->kind != StructField::kTerminated, 1, "option 's' has no fixed size");
    luaL_argcheck(lua, field->kind != StructField::kBytes || field->size > 0, 1, "option 'c0' has no fixed size");
    size += format.padding_before(*field, size) + field->size;
  }
  push_size(lua, size);
  return 1;
}

}  // namespace

void open_struct(lua_State* lua) {
  lua_newtable(lua);
  set_functions(lua, {{"pack", struct_pack}, {"unpack", struct_unpack}, {"size", struct_size}});
  lua_setglobal(lua, "struct");
}

}  // namespace mneme::script
