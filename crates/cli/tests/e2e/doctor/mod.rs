//! `seedlog doctor` finds planted mistakes, and nothing in a healthy cluster.

mod addresses;
mod configuration;
mod healthy;
mod mistakes;
