// Places on the Earth as the geo commands see them: their scores in a sorted set, and the distances between them.
//
// A score is an integer of 52 bits. Longitude and latitude are each divided into 2^26 steps, and the bits of the two
// numbers alternate, with the longitude's first. So the scores that begin with the same 2n bits are a rectangle, a
// *cell* of level n.
//
// All replicas get the same bits: the functions use only the operations that IEEE 754 rounds correctly.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

namespace mneme::kv::geo {

// In degrees.
struct Place {
  double longitude = 0;
  double latitude = 0;

  bool is_valid() const;  // Latitudes end where the Web Mercator projection does, so the poles are invalid.
};

[[nodiscard]] uint64_t score_of(Place place);
[[nodiscard]] Place place_of(double score);         // the middle of the score's cell; any score gives a valid place
[[nodiscard]] std::string geohash_of(Place place);  // the usual eleven characters

// In metres, on a sphere with the radius that Valkey uses.
[[nodiscard]] double distance_between(Place a, Place b);

// The part of the sphere that a search is about.
class Area {
 public:
  static Area circle(Place centre, double radius);
  static Area box(Place centre, double width, double height);
  static Area polygon(std::vector<Place> corners);  // its sides are straight in longitude and latitude

  Place centre() const { return centre_; }
  size_t corners() const { return corners_.size(); }
  bool contains(Place place) const;

  // A range of scores, [begin, end).
  struct Cell {
    uint64_t begin = 0;
    uint64_t end = 0;

    bool operator==(const Cell&) const = default;
  };
  // Returns at most nine cells that together cover the area. The centre's cell comes first.
  std::vector<Cell> cells() const;

 private:
  enum class Shape : uint8_t { kCircle, kBox, kPolygon };

  Area(Shape shape, Place centre, double half_width, double half_height);

  Shape shape_;
  Place centre_;
  double half_width_;  // Both are in metres.
  double half_height_;
  Place reach_;  // The max difference, in degrees, between the centre and a place of the area.
  std::vector<Place> corners_;
};

}  // namespace mneme::kv::geo
