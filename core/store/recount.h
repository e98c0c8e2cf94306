// A class that keeps a running sum, such as the bytes of its queue, names Recount as its friend.
//
// The simulator defines Recount. It only reads: it adds up the items again, and compares the result with the sum.
#pragma once

namespace mneme {

class Recount;

}  // namespace mneme
