//! `seedlog group`: lists, describes and deletes groups, resets their offsets, and configures share groups.

pub mod delete;
mod plan;
mod position;
pub mod seek;
pub mod set;
pub mod show;
