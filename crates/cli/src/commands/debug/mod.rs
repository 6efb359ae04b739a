//! `seedlog debug`: collects and shows what a bug report needs.

pub(crate) mod bundle;
pub(crate) mod trace;
