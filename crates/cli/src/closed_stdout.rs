//! Makes writes to a closed stdout fail. Rust's runtime would open `/dev/null` for writing, and `consume --group` would
//! commit records that nobody has seen.

/// The C library calls this before Rust's runtime starts.
#[used]
#[unsafe(link_section = ".init_array")]
static BEFORE_MAIN: extern "C" fn() = open_for_reading;

extern "C" fn open_for_reading() {
    // SAFETY: no other thread runs yet, and the calls touch only a descriptor that is closed.
    unsafe {
        if libc::fcntl(libc::STDOUT_FILENO, libc::F_GETFD) == -1 {
            // If stdin is closed, too, it gets the same file.
            libc::dup2(libc::open(c"/dev/null".as_ptr(), libc::O_RDONLY), libc::STDOUT_FILENO);
        }
    }
}
