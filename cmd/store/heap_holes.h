// Keeps the free memory of the allocator from counting against `ulimit -d`.
//
// That limit counts all writable pages, and glibc shrinks its heap only at the top. So after a large unit, a node with
// 200 MiB in use may hold 400, in holes that are too small for a long reply. Near the limit, the node allocates the
// holes, gives their pages back, and makes them inaccessible. It frees them again when there is room.
//
// Without that limit, both functions do nothing.
#pragma once

namespace mneme::cmd {

// From now on, a failing `new` closes the holes and tries again.
void watch_heap_holes();
// Closes or reopens holes. Call it several times a second, because stacks and Lua's heaps do not come from `new`.
void review_heap_holes();

}  // namespace mneme::cmd
