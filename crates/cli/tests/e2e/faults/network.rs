//! A separate network: a switch and hosts, each in a Linux network namespace. The namespaces have no names. Only open
//! files and threads of this process hold them, so they end with the process, and several networks can use the same
//! addresses at the same time.

use std::fs::File;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::process::CommandExt as _;
use std::process::Command;

/// The address of the switch.
pub const SWITCH: Ipv4Addr = Ipv4Addr::new(10, 9, 0, 254);

/// Runs `test` on the switch, which reaches all hosts. Threads and processes that `test` starts are also on the switch.
pub fn in_a_network<T: Send>(test: impl FnOnce() -> T + Send) -> T {
    let inside = || {
        enter_new_namespace();
        must("ip link set lo up");
        must("ip link add switch type bridge");
        must(&format!("ip addr add {SWITCH}/24 dev switch"));
        must("ip link set switch up");
        test()
    };
    // A thread has its own namespace. This new thread changes it, so that the thread of the test stays in the old one.
    let thread = std::thread::Builder::new().name(std::thread::current().name().unwrap_or_default().to_owned());
    std::thread::scope(|scope| {
        thread.spawn_scoped(scope, inside).unwrap().join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// The direction in which packets are dropped, as seen from the host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cut {
    In,
    Out,
    Both,
}

pub struct Host {
    namespace: File,
    pub ip: Ipv4Addr,
}

impl Host {
    /// Must be called on the switch.
    pub fn new(number: usize, ip: Ipv4Addr) -> Host {
        let held = || {
            enter_new_namespace();
            File::open("/proc/thread-self/ns/net").unwrap()
        };
        let namespace = std::thread::scope(|scope| scope.spawn(held).join().unwrap());
        let host = Host { namespace, ip };
        let held = format!("/proc/{}/fd/{}", std::process::id(), host.namespace.as_raw_fd());
        must(&format!("ip link add port{number} type veth peer name eth0 netns {held}"));
        must(&format!("ip link set port{number} master switch up"));
        host.must("ip link set lo up");
        host.must("ip link set eth0 up");
        host.must(&format!("ip addr add {ip}/24 dev eth0"));
        host
    }

    /// Makes `command` run on this host and end with the thread that starts it.
    pub fn place(&self, command: &mut Command) {
        let namespace = self.namespace.as_raw_fd();
        // SAFETY: the closure makes two system calls, which allocate no memory and take no lock.
        unsafe {
            command.pre_exec(move || {
                set_namespace(namespace)?;
                answer(libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL))
            });
        }
    }

    pub fn move_to(&mut self, ip: Ipv4Addr) {
        self.must("ip addr flush dev eth0");
        self.must(&format!("ip addr add {ip}/24 dev eth0"));
        self.ip = ip;
    }

    /// Drops packets from or to these addresses. Connections hang; they are not refused.
    pub fn cut_off(&self, from: &[Ipv4Addr], cut: Cut) {
        for other in from {
            if cut != Cut::Out {
                self.must(&format!("iptables -w -A INPUT -s {other} -j DROP"));
            }
            if cut != Cut::In {
                self.must(&format!("iptables -w -A OUTPUT -d {other} -j DROP"));
            }
        }
    }

    /// Drops the packets of the TCP connections that this host opens to `to` (`ip:port`). Other connections work.
    pub fn block_calls(&self, to: &str) {
        let (ip, port) = to.split_once(':').unwrap();
        self.must(&format!("iptables -w -A OUTPUT -p tcp -d {ip} --dport {port} -j DROP"));
    }

    /// Drops the TCP packets of more than 1,000 bytes that arrive, as a link with a wrong MTU does.
    pub fn drop_large_packets(&self) {
        self.must("iptables -w -A INPUT -p tcp -m length --length 1001:65535 -j DROP");
    }

    /// The host sends 2 Mbit/s from now on.
    pub fn slow_down(&self) {
        self.must("tc qdisc add dev eth0 root tbf rate 2mbit burst 16kb latency 100ms");
    }

    pub fn reconnect(&self) {
        self.must("iptables -w -F");
    }

    fn must(&self, line: &str) {
        let mut command = words(line);
        self.place(&mut command);
        succeed(command);
    }
}

fn must(line: &str) {
    succeed(words(line));
}

fn words(line: &str) -> Command {
    let mut words = line.split(' ');
    let mut command = Command::new(words.next().unwrap());
    command.args(words);
    command
}

fn succeed(mut command: Command) {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Moves the calling thread, and all threads and processes that it starts later, to a new namespace.
fn enter_new_namespace() {
    // SAFETY: the call changes the thread's network and no memory.
    answer(unsafe { libc::unshare(libc::CLONE_NEWNET) }).expect("a network namespace needs root");
}

fn set_namespace(namespace: RawFd) -> io::Result<()> {
    // SAFETY: as above. The kernel checks that the descriptor is a namespace.
    answer(unsafe { libc::setns(namespace, libc::CLONE_NEWNET) })
}

fn answer(returned: i32) -> io::Result<()> {
    if returned == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
