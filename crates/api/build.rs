//! Generates the Rust code of the protos. protox parses them, so no protoc is needed.

use prost::Message;
use std::path::PathBuf;

// A build script runs on the build machine, so it may use `std` directly.
#[allow(clippy::disallowed_methods)]
fn main() -> Result<(), Box<dyn std::error::Error>> {
    const PUBLIC: &[&str] =
        &["../../proto/log/v1/log.proto", "../../proto/log/v1/admin.proto", "../../proto/log/v1/group.proto"];
    const PEERS: &[&str] = &["../../proto/raft/v1/raft.proto"];
    const INCLUDES: &[&str] = &["../../proto"];
    /// The messages whose JSON form has exactly their fields. `src/json.rs` has the other forms.
    const AS_JSON: &[&str] =
        &["GroupMember", "HeldBack", "ShareGroup", "TopicConfig", "Transaction", "TransactionTopic", "User"];

    let out_dir = PathBuf::from(std::env::var("OUT_DIR")?);
    // Reflection shows only the public API to clients.
    for (protos, name) in [(PUBLIC, "descriptors.bin"), (PEERS, "raft.bin")] {
        let descriptors = out_dir.join(name);
        std::fs::write(&descriptors, protox::compile(protos, INCLUDES)?.encode_to_vec())?;
        // `bytes` fields become `Bytes`, so that a record from the log is sent without a copy.
        let mut generator =
            tonic_build::configure().bytes(["."]).btree_map([".log.v1.ShareGroup", ".log.v1.SetShareGroupResponse"]);
        for message in AS_JSON {
            generator = generator.type_attribute(format!(".log.v1.{message}"), "#[derive(serde::Serialize)]");
        }
        generator.file_descriptor_set_path(&descriptors).skip_protoc_run().compile_protos(protos, INCLUDES)?;
    }
    // The generator has no option for another codec.
    let public = out_dir.join("log.v1.rs");
    let code = std::fs::read_to_string(&public)?.replace("tonic_prost::ProstCodec", "crate::codec::CheckingCodec");
    std::fs::write(&public, code)?;
    Ok(())
}
