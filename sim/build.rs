//! Compiles the protocol definitions of the last release, which the simulation uses for old nodes.

use prost::Message as _;
use std::path::PathBuf;

// A build script reads files directly, not through the product's disk interface.
#[allow(clippy::disallowed_methods)]
fn main() -> Result<(), Box<dyn std::error::Error>> {
    const PROTOS: [&str; 4] = ["log/v1/log.proto", "log/v1/admin.proto", "log/v1/group.proto", "raft/v1/raft.proto"];
    const RELEASED: &str = "../proto/released/0.3.0";

    println!("cargo::rerun-if-changed={RELEASED}");
    let descriptors = protox::compile(PROTOS, [RELEASED])?.encode_to_vec();
    std::fs::write(PathBuf::from(std::env::var("OUT_DIR")?).join("released.bin"), descriptors)?;
    Ok(())
}
