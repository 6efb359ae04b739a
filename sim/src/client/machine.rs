//! The machine on which a client runs.

#[cfg(not(madsim))]
pub use {crate::hosts::address, real::ClientMachine};
#[cfg(madsim)]
pub use {crate::machine::address, simulated::ClientMachine};

#[cfg(madsim)]
mod simulated {
    use crate::spawn::SpawnBoxed as _;
    use madsim::runtime::Handle;
    use madsim::task::{JoinHandle, NodeId};
    use seedlog_runtime::{clock, sim};
    use std::net::IpAddr;
    use std::time::Duration;

    /// The address of a machine encodes the number of its client.
    const CLIENTS_MAX: u32 = 50_000;

    /// A machine in the simulated network.
    #[derive(Clone, Copy)]
    pub struct ClientMachine {
        pub id: NodeId,
        ip: IpAddr,
        pub is_exempt_from_faults: bool,
    }

    impl ClientMachine {
        pub fn new(site: u32, client: u32) -> ClientMachine {
            assert!(client < CLIENTS_MAX, "the client number {client} is not below {CLIENTS_MAX}");
            let ip =
                format!("10.{}.{}.{}", 100 * site, 1 + client / 200, 1 + client % 200).parse().expect("an address");
            let id = Handle::current().create_node().name(format!("client-{client}")).ip(ip).build().id();
            ClientMachine { id, ip, is_exempt_from_faults: false }
        }

        pub fn spawn<T: Send + 'static>(self, task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
            Handle::current().get_node(self.id).expect("the machine exists").spawn_boxed(task)
        }

        /// Freezes all tasks of the machine. The caller must run on another one.
        pub async fn pause_for(self, duration: Duration) {
            Handle::current().pause(self.id);
            clock::sleep(duration).await;
            Handle::current().resume(self.id);
        }

        /// The nodes drop the requests that they have not read yet.
        pub fn break_connections(self) {
            sim::break_connections(self.ip, None);
        }

        /// Stops the machine in the middle of the current step, until [`ClientMachine::reboot`].
        pub fn halt(self) {
            sim::halt(self.id);
        }

        /// Ends all tasks of the machine. The caller must run on another one.
        pub fn reboot(self) {
            self.halt();
            Handle::current().kill(self.id);
            sim::unhalt(self.id);
            Handle::current().restart(self.id);
        }
    }
}

#[cfg(not(madsim))]
mod real {
    use std::time::Duration;
    use tokio::task::JoinHandle;

    const ONLY_SIMULATED: &str = "a workload that disturbs its machines does not run on processes";

    /// With real processes, all clients share one machine.
    #[derive(Clone, Copy)]
    pub struct ClientMachine {
        pub is_exempt_from_faults: bool,
    }

    impl ClientMachine {
        pub fn new(_site: u32, _client: u32) -> ClientMachine {
            ClientMachine { is_exempt_from_faults: false }
        }

        pub fn spawn<T: Send + 'static>(self, task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
            seedlog_runtime::spawn(task)
        }

        pub async fn pause_for(self, _: Duration) {
            unreachable!("{ONLY_SIMULATED}");
        }

        pub fn break_connections(self) {
            unreachable!("{ONLY_SIMULATED}");
        }

        pub fn halt(self) {
            unreachable!("{ONLY_SIMULATED}");
        }

        pub fn reboot(self) {
            unreachable!("{ONLY_SIMULATED}");
        }
    }
}
