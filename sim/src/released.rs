//! The protobuf schema of version 0.3, from `proto/released/0.3.0`. `versions.rs` uses it to imitate a node of that
//! release by removing the fields that the node would not know.

use prost::DecodeError;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, encode_key, encode_varint, skip_field};
use prost_reflect::{DescriptorPool, Kind, MessageDescriptor, MethodDescriptor};

const RELEASED: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/released.bin"));

pub struct ReleasedSchema(DescriptorPool);

impl ReleasedSchema {
    /// Reads the definitions that the build embedded.
    pub fn embedded() -> ReleasedSchema {
        ReleasedSchema(DescriptorPool::decode(RELEASED).expect("what the build wrote"))
    }

    /// The method of a path like `/package.Service/Method`, if version 0.3 has it.
    pub fn method(&self, path: &str) -> Option<MethodDescriptor> {
        let (service, method) = path.strip_prefix('/')?.split_once('/')?;
        let service = self.0.get_service_by_name(service)?;
        service.methods().find(|known| known.name() == method)
    }
}

/// Removes the fields that `message` does not define, at every depth. Returns `None` if there are none.
///
/// # Errors
/// If the bytes are not a valid message.
pub fn strip_unknown_fields(message: &MessageDescriptor, bytes: &[u8]) -> Result<Option<Vec<u8>>, DecodeError> {
    let mut kept = Vec::with_capacity(bytes.len());
    Ok(copy_known_fields(message, bytes, &mut kept)?.then_some(kept))
}

/// Copies the known fields to `kept`. Returns whether a field was left out.
fn copy_known_fields(message: &MessageDescriptor, mut bytes: &[u8], kept: &mut Vec<u8>) -> Result<bool, DecodeError> {
    let mut left_out = false;
    while !bytes.is_empty() {
        let field = bytes;
        let (number, wire) = decode_key(&mut bytes)?;
        let mut rest = bytes;
        skip_field(wire, number, &mut rest, DecodeContext::default())?;
        match message.get_field(number).map(|field| field.kind()) {
            None => left_out = true,
            Some(Kind::Message(inner)) if wire == WireType::LengthDelimited => {
                // Skips the length, which `skip_field` has already checked.
                decode_varint(&mut bytes)?;
                let mut value = Vec::new();
                left_out |= copy_known_fields(&inner, &bytes[..bytes.len() - rest.len()], &mut value)?;
                encode_key(number, wire, kept);
                encode_varint(value.len() as u64, kept);
                kept.extend(value);
            }
            Some(_) => kept.extend(&field[..field.len() - rest.len()]),
        }
        bytes = rest;
    }
    Ok(left_out)
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost::Message as _;
    use seedlog_api::v1::{ConsumeResponse, Header, Record};

    /// The current definitions without two of their fields.
    fn older() -> DescriptorPool {
        use prost_reflect::prost_types::{FileDescriptorProto, FileDescriptorSet};
        let mut files = FileDescriptorSet::decode(seedlog_api::FILE_DESCRIPTOR_SET).unwrap();
        let forget = |file: &mut FileDescriptorProto| {
            for message in &mut file.message_type {
                let of = message.name().to_owned();
                let is_gone = |name: &str| matches!((&*of, name), ("Record", "partition") | ("Header", "value"));
                message.field.retain(|field| !is_gone(field.name()));
            }
        };
        for file in &mut files.file {
            forget(file);
        }
        DescriptorPool::from_file_descriptor_set(files).unwrap()
    }

    #[test]
    fn unknown_fields_are_left_out_at_every_depth_and_all_others_stay() {
        let consumed = older().get_message_by_name("log.v1.ConsumeResponse").unwrap();
        let header = |value: &'static [u8]| Header::new("k", value);
        let record =
            |headers, partition| Record { value: "v".into(), offset: 300, headers, partition, ..Record::default() };
        let said = |headers: Vec<Header>, partition| ConsumeResponse {
            record: Some(record(headers.clone(), partition)),
            records: vec![record(headers, 0)],
            ..ConsumeResponse::default()
        };
        let whole = said(vec![header(b"w"), header(b"x")], 2);
        let left = strip_unknown_fields(&consumed, &whole.encode_to_vec()).unwrap().unwrap();
        assert_eq!(ConsumeResponse::decode(&left[..]).unwrap(), said(vec![header(b""), header(b"")], 0));
        assert_eq!(strip_unknown_fields(&consumed, &left), Ok(None));
        assert!(strip_unknown_fields(&consumed, &whole.encode_to_vec()[..20]).is_err());
    }

    #[test]
    fn released_methods_are_found_by_their_paths() {
        let released = ReleasedSchema::embedded();
        for path in ["/log.v1.Log/Produce", "/log.v1.AdminService/Trim", "/raft.v1.RaftService/Append"] {
            assert!(released.method(path).is_some(), "{path}");
        }
        assert!(released.method("/log.v1.Log/Sing").is_none() && released.method("Produce").is_none());
    }
}
