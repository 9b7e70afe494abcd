//! The allocator on Linux: jemalloc, which returns free memory to the system after 200 ms. With a longer delay, the
//! memory of consecutive bursts of large requests adds up. The C library's allocator may never return it.

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// jemalloc's options.
///
/// `oversize_threshold`: jemalloc returns a freed block above this size to the system at once. With the default of 8
/// MiB, each full fetch response of a follower or a mirror would need fresh pages from the system.
///
/// `narenas` limits the number of arenas. By default there are four for each processor of the host, so each thread
/// would get its own, and an arena takes memory even while its thread sleeps.
const OPTIONS: &std::ffi::CStr = c"background_thread:true,dirty_decay_ms:200,oversize_threshold:33554432,narenas:8";

/// jemalloc's `const char *malloc_conf`. Unlike a build option, this applies however the program is built and
/// installed.
#[expect(unsafe_code, reason = "jemalloc declares this symbol as weak, for programs to define")]
#[unsafe(export_name = "_rjem_malloc_conf")]
static MALLOC_CONF: &u8 = &OPTIONS.to_bytes_with_nul()[0];
