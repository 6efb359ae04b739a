//! `seedlog backup`.

mod access;
mod create_and_restore;
mod topics;
