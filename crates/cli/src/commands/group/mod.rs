//! `seedlog group`: lists, describes and deletes consumer groups, and resets their offsets.

pub mod delete;
mod plan;
mod position;
pub mod seek;
pub mod show;
