//! The running clients of one cluster.

use super::registered;
use crate::client::topics::PartitionAssignment;
use crate::client::{self, ClientContext, ClientMachine, READER, RECOVERY_TIMEOUT};
use crate::histories::TopicPartition;
use crate::plan::Plan;
use crate::world::World;
use futures_util::future::BoxFuture;
use seedlog_runtime::clock;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tokio::task::JoinHandle;

/// The simulated time after which a step at the end of a run counts as hanging.
const STEP_MAX: Duration = RECOVERY_TIMEOUT.saturating_mul(15);

const FIRST_CUSTOM_CLIENT: u32 = 10_000;
/// A healthy cluster completes the calls of a killed client within this time.
const CALLS_END_WITHIN: Duration = Duration::from_secs(2);

/// Starts the clients of the workloads, and runs their checks.
///
/// A client has a number, which selects its machine and its row on the timeline page. Custom workloads use numbers from
/// 10,000 to 49,999.
pub struct Clients {
    plan: Plan,
    world: World,
    machines: BTreeMap<u32, ClientMachine>,
    writers: VecDeque<Writer>,
    readers: Vec<JoinHandle<()>>,
    steps_after_writers: Vec<Step>,
    final_checks: Vec<Step>,
    /// The name of the workload that is being started.
    current_workload: &'static str,
}

struct Writer {
    client: u32,
    task: JoinHandle<()>,
}

struct Step {
    workload: &'static str,
    task: BoxFuture<'static, ()>,
}

impl Clients {
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// What the task of a client needs: its random numbers, a connection to the cluster, and ways to report.
    pub fn context(&self, client: u32) -> ClientContext {
        ClientContext::new(client, TopicPartition::DEFAULT, &self.plan, &self.world)
    }

    /// Starts a client that changes the cluster. It must return within 20 simulated seconds once
    /// [`ClientContext::is_over`] is true, which is after the last fault.
    pub fn spawn_writer(&mut self, client: u32, task: impl Future<Output = ()> + Send + 'static) {
        let running = self.machine(client).spawn(task);
        self.writers.push_back(Writer { client, task: running });
    }

    /// Starts a client that need not return. It is cancelled after the final checks.
    pub fn spawn_reader(&mut self, client: u32, task: impl Future<Output = ()> + Send + 'static) {
        let running = self.machine(client).spawn(task);
        self.readers.push(running);
    }

    /// Runs `check` when all faults have ended and all writers have returned, unless the run has already failed.
    pub fn check_at_end(&mut self, check: impl Future<Output = ()> + Send + 'static) {
        self.final_checks.push(Step { workload: self.current_workload, task: Box::pin(check) });
    }

    /// Runs `step` right after the writers have returned, before the last records of the run are written.
    pub(crate) fn after_writers(&mut self, step: impl Future<Output = ()> + Send + 'static) {
        self.steps_after_writers.push(Step { workload: self.current_workload, task: Box::pin(step) });
    }

    pub(crate) fn world(&self) -> &World {
        &self.world
    }

    /// The machine of a client. The first call creates it.
    pub(crate) fn machine(&mut self, client: u32) -> &mut ClientMachine {
        self.machines.entry(client).or_insert_with(|| ClientMachine::new(self.plan.site, client))
    }

    /// Starts a writer in a partition of the plan's topics, as soon as that exists.
    pub(crate) fn write_to<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        partition: (&'static str, u32),
        client: u32,
        work: impl Fn(ClientContext) -> F + Send + 'static,
    ) {
        self.spawn_writer(client, self.post(partition, client).write(work));
    }

    /// Starts a reader in a partition of the plan's topics, as soon as that exists.
    pub(crate) fn read_from<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        partition: (&'static str, u32),
        client: u32,
        work: impl Fn(ClientContext) -> F + Send + 'static,
    ) {
        self.spawn_reader(client, self.post(partition, client).read(work));
    }

    pub(crate) fn post(&self, partition: (&'static str, u32), client: u32) -> PartitionAssignment {
        PartitionAssignment { client, partition, plan: self.plan.clone(), world: self.world.clone() }
    }
}

/// The phases of a run, in their order.
impl Clients {
    pub(crate) fn start(plan: &Plan, world: &World) -> Clients {
        let mut clients = Clients {
            plan: plan.clone(),
            world: world.clone(),
            machines: BTreeMap::new(),
            writers: VecDeque::new(),
            readers: Vec::new(),
            steps_after_writers: Vec::new(),
            final_checks: Vec::new(),
            current_workload: "",
        };
        clients.machine(READER).is_exempt_from_faults = true;
        client::start_administrators(&mut clients);
        for workload in registered().filter(|workload| cfg!(madsim) || workload.runs_on_processes) {
            clients.current_workload = workload.name;
            (workload.start)(&mut clients);
        }
        clients
    }

    /// The machines that a fault cuts off when it cuts off the clients.
    pub(crate) fn machines_with_faults(&self) -> impl Iterator<Item = &ClientMachine> {
        self.machines.values().filter(|machine| !machine.is_exempt_from_faults)
    }

    pub(crate) async fn wait_for_writers(&mut self) {
        while let Some(Writer { task, .. }) = self.writers.front_mut() {
            task.await.expect("a client does not panic");
            self.writers.pop_front();
        }
    }

    /// The client that [`Self::wait_for_writers`] was waiting for when it was cancelled.
    pub(crate) fn unfinished_writer(&self) -> Option<u32> {
        self.writers.front().map(|writer| writer.client)
    }

    pub(crate) async fn run_steps_after_writers(&mut self) {
        for step in std::mem::take(&mut self.steps_after_writers) {
            self.run_step(step).await;
        }
    }

    /// Runs a task on the machine of the client that examines the cluster at the end.
    pub(crate) async fn examine<T: Send + 'static>(&self, task: impl Future<Output = T> + Send + 'static) -> T {
        self.machines[&READER].spawn(task).await.expect("a client does not panic")
    }

    pub(crate) async fn run_final_checks(&mut self) {
        for check in std::mem::take(&mut self.final_checks) {
            self.run_step(check).await;
        }
    }

    pub(crate) fn cancel_readers(&self) {
        for reader in &self.readers {
            reader.abort();
        }
    }

    /// Kills every client, including the tasks that it has started itself.
    #[cfg(madsim)]
    pub(crate) async fn kill_all(&self) {
        self.machines.values().for_each(|machine| machine.reboot());
        // Only the services under test may still be writing.
        if self.machines.range(FIRST_CUSTOM_CLIENT..).next().is_some() {
            clock::sleep(CALLS_END_WITHIN).await;
        }
    }

    async fn run_step(&self, Step { workload, task }: Step) {
        if !self.world.has_failed() && clock::timeout(STEP_MAX, self.examine(task)).await.is_err() {
            self.world.fail("liveness", format!("a check of the workload {workload} hangs for {STEP_MAX:?}"));
        }
    }
}
