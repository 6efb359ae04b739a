//! Nodes of different versions: removes the fields and methods that one end of a call does not know.

use super::calls::AnyMessage;
use super::world::with;
use std::net::SocketAddr;
use std::rc::Rc;
use tonic::Status;

/// A call as the server sees it.
#[derive(Clone, Copy)]
pub struct Call<'a> {
    /// `/package.Service/Method`.
    pub path: &'a str,
    pub client: SocketAddr,
    pub server: SocketAddr,
}

/// Knows the version of each node.
pub trait Versions {
    /// Whether both ends know the method.
    fn have(&self, call: Call<'_>) -> bool;

    /// Keeps the fields of the message that both ends know.
    ///
    /// # Errors
    /// If the message cannot be decoded.
    fn common(&self, call: Call<'_>, is_response: bool, message: AnyMessage) -> Result<AnyMessage, Status>;
}

/// Sets the versions of the nodes. The methods are called for each message, and must not change the world.
pub fn set_versions(versions: impl Versions + 'static) {
    with(|world| world.versions = Some(Rc::new(versions)));
}

/// The borrow ends before the call, since the methods may read the world.
fn versions() -> Option<Rc<dyn Versions>> {
    with(|world| world.versions.clone())
}

pub fn have(call: Call<'_>) -> bool {
    versions().is_none_or(|versions| versions.have(call))
}

pub fn common(call: Call<'_>, is_response: bool, message: AnyMessage) -> Result<AnyMessage, Status> {
    match versions() {
        Some(versions) => versions.common(call, is_response, message),
        None => Ok(message),
    }
}
