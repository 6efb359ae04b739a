//! Tests of the real and the simulated disk, and of the gRPC transport.

mod disk_contract;
mod disk_faults;
mod disk_model;
mod rpc;
