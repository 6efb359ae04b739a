//! Turns the text of a Protobuf schema and of its references into descriptors. An import never opens a file or a URL:
//! it is either a reference in the registry, or one of the standard files that are built in.

use super::built_in::built_in_file;
use super::copies::without_copies;
use super::print::print_file;
use crate::schema::{DecodeError, SchemaSource};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::Message as _;
use prost_types::{DescriptorProto, FileDescriptorProto, MessageOptions, UninterpretedOption};
use protox::file::File;
use std::collections::BTreeSet;

/// The limit for a schema with its references. While it is parsed, two bytes can take hundreds.
const TEXT_BYTES_MAX: usize = 192 << 10;

/// Returns the descriptors of all files, with that of the schema itself last. Where the registry has returned a
/// descriptor in base64, its text in `source` becomes readable.
pub fn parse_all(source: &mut SchemaSource) -> Result<Vec<FileDescriptorProto>, DecodeError> {
    let bytes = source.text.len() + source.references.iter().map(|file| file.text.len()).sum::<usize>();
    if bytes > TEXT_BYTES_MAX {
        return Err(DecodeError::new(format!("it has {bytes} bytes, the limit for Protobuf is {TEXT_BYTES_MAX}")));
    }
    let mut files = Vec::new();
    for reference in &mut source.references {
        files.push(FileDescriptorProto { name: Some(reference.name.clone()), ..parse_and_print(&mut reference.text)? });
    }
    let own = parse_and_print(&mut source.text)?;

    let mut imports: Vec<String> = files.iter().chain([&own]).flat_map(|file| file.dependency.clone()).collect();
    let mut known: BTreeSet<String> = source.references.iter().map(|file| file.name.clone()).collect();
    while let Some(name) = imports.pop() {
        if known.insert(name.clone())
            && let Some(file) = built_in_file(&name)
        {
            imports.extend_from_slice(&file.dependency);
            files.insert(0, FileDescriptorProto { name: Some(name), ..file });
        }
    }

    // A schema that consists of one public import stands for that file.
    let is_wrapper = own.message_type.is_empty() && own.dependency.len() == 1 && own.public_dependency == [0];
    let wrapped = files.iter().position(|file| is_wrapper && file.name() == own.dependency[0]);
    let last = wrapped.map_or(own, |position| files.remove(position));
    files.push(last);
    Ok(files)
}

fn parse_and_print(text: &mut String) -> Result<FileDescriptorProto, DecodeError> {
    // The text of a schema is never valid base64, because it has braces or semicolons.
    let Ok(encoded) = STANDARD.decode(text.trim()) else { return parse_text(text) };
    let file = FileDescriptorProto::decode(&encoded[..]);
    let file = file.map_err(|error| DecodeError::new(format!("{:.200}", error.to_string())))?;
    *text = print_file(&file);
    Ok(file)
}

pub fn parse_text(text: &str) -> Result<FileDescriptorProto, DecodeError> {
    let file = File::from_source("schema.proto", &without_copies(text)?);
    let mut file: FileDescriptorProto =
        file.map_err(|error| DecodeError::new(format!("{:.200}", error.to_string())))?.into();
    arrange_map_entries(&mut file.message_type);
    Ok(file)
}

/// Makes the messages of a text look like those of a descriptor, in which the message indexes count every nested type.
///
/// The parser adds an entry type for each `map<K, V>`, which Confluent does not count, so these move to the end. An entry
/// type that the text spells out keeps its place, but the parser has not interpreted its option.
fn arrange_map_entries(messages: &mut [DescriptorProto]) {
    messages.sort_by_key(|message| message.options.as_ref().is_some_and(MessageOptions::map_entry));
    for message in messages {
        if let Some(options) = &mut message.options
            && options.uninterpreted_option.iter().any(sets_map_entry)
        {
            options.map_entry = Some(true);
        }
        arrange_map_entries(&mut message.nested_type);
    }
}

fn sets_map_entry(option: &UninterpretedOption) -> bool {
    matches!(&option.name[..], [name] if name.name_part == "map_entry" && !name.is_extension)
        && option.identifier_value() == "true"
}
