//! [`Types`]: the messages and enums of a schema, with each type name resolved to a position in a table.

use super::well_known::WellKnown;
use crate::formats::json_writer::quoted;
use crate::formats::qualified_name;
use crate::schema::DecodeError;
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto};
use std::collections::BTreeMap;

/// The most messages, enums and fields in a schema and its references together.
const DEFINITIONS_MAX: usize = 10_000;

/// The position of a message type in [`Types::messages`].
pub type MessageIndex = usize;

#[derive(Default)]
pub struct Types {
    pub messages: Vec<MessageType>,
    /// For each enum, the names of its values as JSON strings.
    pub enums: Vec<BTreeMap<i32, String>>,
    /// The outermost messages of the schema's own file.
    pub top_level: Vec<MessageIndex>,
    by_full_name: BTreeMap<String, FieldType>,
}

#[derive(Default)]
pub struct MessageType {
    /// In the order of the schema.
    pub fields: Vec<Field>,
    /// The position in `fields` for each field number.
    pub positions: BTreeMap<u64, usize>,
    /// The positions of the fields that the JSON has even if the record does not: lists, and those without presence.
    pub always_shown: Vec<usize>,
    /// The messages that are declared inside this one, in the order of the message indexes.
    pub nested: Vec<MessageIndex>,
    pub is_map_entry: bool,
    pub well_known: Option<WellKnown>,
}

pub struct Field {
    /// The name as a JSON string, with a colon.
    pub prefix: String,
    pub field_type: FieldType,
    pub is_repeated: bool,
    /// Whether a missing field differs from one with the default value.
    pub has_presence: bool,
}

#[derive(Clone, Copy)]
pub enum FieldType {
    Scalar(Type),
    Enum(usize),
    Message(MessageIndex),
    /// A message or an enum from a file that is not available.
    Unknown,
}

/// A message whose fields are resolved once all names are known.
struct DeclaredMessage<'a> {
    descriptor: &'a DescriptorProto,
    full_name: String,
    is_proto3: bool,
}

#[derive(Default)]
struct Builder<'a> {
    types: Types,
    /// In the order of [`Types::messages`].
    declared: Vec<DeclaredMessage<'a>>,
    definitions: usize,
    is_proto3: bool,
}

impl Types {
    /// The last of `files` is the schema itself.
    ///
    /// # Errors
    /// If the files have too many definitions, or a name that is too long.
    pub fn new(files: &[FileDescriptorProto]) -> Result<Types, DecodeError> {
        let mut builder = Builder::default();
        for file in files {
            builder.is_proto3 = file.syntax() == "proto3";
            builder.types.top_level = builder.declare(file.package(), &file.message_type, &file.enum_type)?;
        }

        let Builder { mut types, declared, .. } = builder;
        for (index, message) in declared.iter().enumerate() {
            for (position, descriptor) in message.descriptor.field.iter().enumerate() {
                let field = types.field(descriptor, message)?;
                if field.is_repeated || !field.has_presence {
                    types.messages[index].always_shown.push(position);
                }
                types.messages[index].fields.push(field);
                types.messages[index].positions.insert(descriptor.number().unsigned_abs().into(), position);
            }
        }
        Ok(types)
    }

    /// The approximate memory that does not depend on the length of the schema's text, in bytes.
    pub fn memory(&self) -> usize {
        self.by_full_name.keys().map(|name| name.len() + 512).sum()
    }

    pub fn message_named(&self, full_name: &str) -> Option<MessageIndex> {
        match self.by_full_name.get(full_name)? {
            FieldType::Message(index) => Some(*index),
            _ => None,
        }
    }

    fn field(&self, descriptor: &FieldDescriptorProto, message: &DeclaredMessage<'_>) -> Result<Field, DecodeError> {
        let field_type = match &descriptor.type_name {
            Some(name) => self.resolve(name, &message.full_name)?,
            None => FieldType::Scalar(descriptor.r#type()),
        };
        let is_plain_value = matches!(field_type, FieldType::Scalar(_) | FieldType::Enum(_));
        Ok(Field {
            prefix: format!("{}:", quoted(descriptor.name())),
            field_type,
            is_repeated: descriptor.label() == Label::Repeated,
            has_presence: !message.is_proto3 || !is_plain_value || descriptor.oneof_index.is_some(),
        })
    }

    /// Looks for `name` in `scope`, and then in each scope around it. A leading dot marks a full name.
    fn resolve(&self, name: &str, scope: &str) -> Result<FieldType, DecodeError> {
        let (name, mut scope) = name.strip_prefix('.').map_or((name, scope), |full_name| (full_name, ""));
        loop {
            if let Some(found) = self.by_full_name.get(&qualified_name(scope, name)?) {
                return Ok(*found);
            }
            if scope.is_empty() {
                return Ok(FieldType::Unknown);
            }
            scope = scope.rsplit_once('.').map_or("", |(outer, _)| outer);
        }
    }
}

impl<'a> Builder<'a> {
    /// Declares the types of one scope, and those inside them. Returns the scope's messages. The parsers have limited
    /// the depth to 100.
    fn declare(
        &mut self,
        scope: &str,
        messages: &'a [DescriptorProto],
        enums: &[EnumDescriptorProto],
    ) -> Result<Vec<MessageIndex>, DecodeError> {
        self.definitions += enums.len() + messages.iter().map(|message| 1 + message.field.len()).sum::<usize>();
        if self.definitions > DEFINITIONS_MAX {
            return Err(DecodeError::new(format!("it has more than {DEFINITIONS_MAX} types and fields")));
        }

        for enumeration in enums {
            let field_type = FieldType::Enum(self.types.enums.len());
            self.types.by_full_name.insert(qualified_name(scope, enumeration.name())?, field_type);
            // Of several names for one number, the first counts.
            let values = enumeration.value.iter().rev().map(|value| (value.number(), quoted(value.name())));
            self.types.enums.push(values.collect());
        }

        let mut indexes = Vec::new();
        for descriptor in messages {
            let index = self.types.messages.len();
            let full_name = qualified_name(scope, descriptor.name())?;
            let is_map_entry = descriptor.options.as_ref().is_some_and(|options| options.map_entry());
            let well_known = WellKnown::named(&full_name);
            self.types.messages.push(MessageType { is_map_entry, well_known, ..MessageType::default() });
            self.types.by_full_name.insert(full_name.clone(), FieldType::Message(index));
            self.declared.push(DeclaredMessage { descriptor, full_name: full_name.clone(), is_proto3: self.is_proto3 });

            self.types.messages[index].nested =
                self.declare(&full_name, &descriptor.nested_type, &descriptor.enum_type)?;
            indexes.push(index);
        }
        Ok(indexes)
    }
}
