//! `seedlog backup`.

mod create_and_restore;
mod topics;
