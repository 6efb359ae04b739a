//! Simulates a cluster of mixed versions. All simulated nodes run the same code, so the server hides the methods and
//! message fields that the version at either end of a call would not know.

use super::calls::AnyMessage;
use super::world::with_world;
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
    fn both_support_method(&self, call: Call<'_>) -> bool;

    /// Keeps the fields of the message that both ends know.
    ///
    /// # Errors
    /// If the message cannot be decoded.
    fn keep_common_fields(&self, call: Call<'_>, is_response: bool, message: AnyMessage) -> Result<AnyMessage, Status>;
}

/// Sets the versions of the nodes. The methods are called for each message, and must not change the world.
pub fn set_versions(versions: impl Versions + 'static) {
    with_world(|world| world.versions = Some(Rc::new(versions)));
}

/// Returns a clone, so that the world is not borrowed while the methods run. They may read it themselves.
fn versions() -> Option<Rc<dyn Versions>> {
    with_world(|world| world.versions.clone())
}

pub fn both_support_method(call: Call<'_>) -> bool {
    versions().is_none_or(|versions| versions.both_support_method(call))
}

pub fn keep_common_fields(call: Call<'_>, is_response: bool, message: AnyMessage) -> Result<AnyMessage, Status> {
    match versions() {
        Some(versions) => versions.keep_common_fields(call, is_response, message),
        None => Ok(message),
    }
}
