//! The subjects of the certificates that simulated clients would show. Simulated calls have no TLS.

use super::world::with;
use crate::rpc::{Caller, Identity};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

pub type Identities = Rc<dyn Fn(SocketAddr) -> Option<Identity>>;

/// From now on, `identities` decides who calls from an address. It must not change the world. `None`: the call comes
/// without TLS, as all calls do before.
pub fn set_identities(identities: impl Fn(SocketAddr) -> Option<Identity> + 'static) {
    with(|world| world.identities = Some(Rc::new(identities)));
}

pub fn caller(address: SocketAddr) -> Caller {
    // The borrow ends before the call, since the function may read the world.
    let identities = with(|world| world.identities.clone());
    let identity = identities.and_then(|identities| identities(address)).map(Arc::new);
    Caller { address: Some(address), identity, received_at: Some(crate::clock::now()), ..Caller::default() }
}
