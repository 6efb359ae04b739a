//! The commands that have no directory of their own, and the conventions that all commands share.

mod admin;
mod bench;
mod certs;
mod conventions;
mod habits;
mod help_and_completions;
mod irreversible;
mod k8s_hook;
mod profiles;
mod safety;
mod topics;
mod typed_input;
