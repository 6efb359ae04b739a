//! The subjects of the certificates that simulated clients would show. Simulated calls have no TLS.

use super::world::with_world;
use crate::rpc::{Caller, Identity};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

pub type IdentityLookup = Rc<dyn Fn(SocketAddr) -> Option<Identity>>;

/// Sets the function that gives the identity of the caller at an address. It must not change the world. If it returns
/// `None`, or if none is set, the caller has no certificate.
pub fn set_identities(identities: impl Fn(SocketAddr) -> Option<Identity> + 'static) {
    with_world(|world| world.identities = Some(Rc::new(identities)));
}

pub fn caller(address: SocketAddr) -> Caller {
    // The borrow ends before the call, since the function may read the world.
    let identities = with_world(|world| world.identities.clone());
    let identity = identities.and_then(|identities| identities(address)).map(Arc::new);
    Caller { address: Some(address), identity, received_at: Some(crate::clock::now()), ..Caller::default() }
}
