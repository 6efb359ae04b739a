//! Compares the product with the reference model. Each function panics at the first difference.

pub mod limits;
pub mod reads;
pub mod rewrites;
pub mod state;
