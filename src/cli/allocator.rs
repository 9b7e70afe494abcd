//! The allocator on Linux: jemalloc, which returns free memory to the system after one second. The C library's allocator
//! may hold on to memory after a burst of large requests.

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

const OPTIONS: &std::ffi::CStr = c"background_thread:true,dirty_decay_ms:1000";

/// jemalloc's `const char *malloc_conf`. Unlike an option of the build, it holds however the program is installed.
#[expect(unsafe_code, reason = "jemalloc declares this symbol as weak, for programs to define")]
#[unsafe(export_name = "_rjem_malloc_conf")]
static MALLOC_CONF: &u8 = &OPTIONS.to_bytes_with_nul()[0];
