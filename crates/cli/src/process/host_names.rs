//! Name resolution in a statically linked binary, such as a release build. The C library loads the modules listed in
//! `/etc/nsswitch.conf`. They belong to the machine's C library, and crash a static binary that contains another
//! version.

/// Lets the C library look up names in `/etc/hosts` and by DNS only, for which it needs no modules.
#[cfg(all(target_feature = "crt-static", target_env = "gnu"))]
pub fn look_up_without_modules() {
    use std::ffi::{c_char, c_int};
    unsafe extern "C" {
        fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
    }
    // SAFETY: Both arguments are constant C strings. The call fails only for a wrong name of a database.
    let code = unsafe { __nss_configure_lookup(c"hosts".as_ptr(), c"files dns".as_ptr()) };
    assert_eq!(code, 0, "the C library knows the database `hosts`");
}

/// Does nothing: only a statically linked glibc conflicts with the machine's modules.
#[cfg(not(all(target_feature = "crt-static", target_env = "gnu")))]
pub fn look_up_without_modules() {}
