//! Shows the messages of all calls to the simulation.

use super::world::with_world;
use std::any::Any;
use std::net::SocketAddr;
use std::rc::Rc;
use tonic::Status;

/// A message of a call as the server sees it: an arriving request or a leaving response.
pub struct Message<'a> {
    /// `/package.Service/Method`.
    pub path: &'a str,
    pub from: SocketAddr,
    pub to: SocketAddr,
    pub is_answer: bool,
    /// The generated message.
    pub body: Result<&'a dyn Any, &'a Status>,
}

pub type MessageObserver = Rc<dyn Fn(&Message<'_>)>;

/// Sets the observer that gets each message of this world. It must not change the world.
pub fn observe_messages(observer: impl Fn(&Message<'_>) + 'static) {
    with_world(|world| world.messages = Some(Rc::new(observer)));
}

pub fn report_message(message: &Message<'_>) {
    // The borrow ends before the call, since the observer may read the world.
    if let Some(observer) = with_world(|world| world.messages.clone()) {
        observer(message);
    }
}
