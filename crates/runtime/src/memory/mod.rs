//! Keeps a node within its memory, whatever its clients do. One number gives the [`Budget`], and two rules apply it:
//!
//! - A large request needs a [`Reservation`] before the node reads it. The request waits for one, or is refused.
//! - All else that a client makes the node hold is a [`Charge`] on the [`Account`] of its connection: the connection
//!   itself, its calls, and bytes that one side has not read. Beyond the budget, the node closes connections.
//!
//! Idle connections alone never reach the budget, because the node refuses a new one whose owner has used up its share.
//!
//! Charges are estimates. So the node also measures its memory, and allows fewer charges while it has too much.
//!
//! The budget applies to the process, as the memory does. The simulation has no sockets, so it counts nothing.

mod account;
mod accounts;
mod admission;
mod allocator;
mod budget;
#[cfg(not(madsim))]
mod counted;
mod excess;
#[cfg(not(madsim))]
mod head;
#[cfg(not(madsim))]
mod request;
mod reservation;
#[cfg(not(madsim))]
mod response;
#[cfg(not(madsim))]
pub mod socket;
#[cfg(not(madsim))]
mod transport;

pub use account::{Account, CallerRank, Charge};
pub use accounts::{Accounts, accounts};
#[cfg(not(madsim))]
pub(crate) use admission::connections_max;
pub use admission::{ConnectionShares, TooManyConnections};
pub use allocator::limit_allocator;
pub use budget::{Budget, available, container_limit};
#[cfg(not(madsim))]
pub use counted::ChargedSocket;
#[cfg(not(madsim))]
pub use head::charge_headers;
#[cfg(not(madsim))]
pub use request::RequestBody;
pub use reservation::{NoMemory, RESERVED_FROM_BYTES, Reservation, Reservations, reservations};
#[cfg(not(madsim))]
pub use response::ResponseBody;
#[cfg(not(madsim))]
pub use transport::{TransportMemory, call_bytes};
