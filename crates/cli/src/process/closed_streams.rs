//! Makes reads of a closed stdin and writes to a closed stdout fail. Rust's runtime would open `/dev/null` for both.
//! Then `produce` would succeed without input, and `consume --group` would commit records that nobody has seen.

/// The C library calls this before Rust's runtime starts.
#[used]
#[cfg_attr(target_os = "linux", unsafe(link_section = ".init_array"))]
#[cfg_attr(target_os = "macos", unsafe(link_section = "__DATA,__mod_init_func"))]
static BEFORE_MAIN: extern "C" fn() = open_in_the_wrong_direction;

extern "C" fn open_in_the_wrong_direction() {
    for (descriptor, mode) in [(libc::STDIN_FILENO, libc::O_WRONLY), (libc::STDOUT_FILENO, libc::O_RDONLY)] {
        // SAFETY: no other thread runs yet. `open` returns the lowest closed descriptor, which is this one.
        unsafe {
            if libc::fcntl(descriptor, libc::F_GETFD) == -1 {
                libc::open(c"/dev/null".as_ptr(), mode);
            }
        }
    }
}
