//! Parses the JSON of an Avro schema into a table of types. serde_json limits the depth of the recursion to 128.

use super::logical::{BytesFormat, IntegerFormat};
use super::{AvroType, RecordField, TypeIndex};
use crate::formats::json_writer::quoted;
use crate::formats::qualified_name;
use crate::schema::DecodeError;
use serde_json::Value;
use std::collections::BTreeMap;

#[derive(Default)]
pub struct Parser {
    types: Vec<AvroType>,
    by_full_name: BTreeMap<String, TypeIndex>,
}

impl Parser {
    /// Adds the types of one schema, which may use the names of earlier ones. Returns its outermost type.
    pub fn add_schema(&mut self, text: &str) -> Result<TypeIndex, DecodeError> {
        let schema: Value = serde_json::from_str(text).map_err(|error| DecodeError::new(error.to_string()))?;
        self.add(&schema, "")
    }

    pub fn into_types(self) -> Vec<AvroType> {
        self.types
    }

    fn add(&mut self, schema: &Value, namespace: &str) -> Result<TypeIndex, DecodeError> {
        let type_name = match schema {
            Value::String(name) => name,
            Value::Array(branches) => {
                let branches = branches.iter().map(|branch| self.add(branch, namespace)).collect::<Result<_, _>>()?;
                return Ok(self.push(AvroType::Union(branches)));
            }
            _ => match attribute(schema, "type", Some)? {
                Value::String(name) => name,
                nested => return self.add(nested, namespace),
            },
        };

        let parsed = match type_name.as_str() {
            "null" => AvroType::Null,
            "boolean" => AvroType::Boolean,
            "int" | "long" => AvroType::Integer(IntegerFormat::of(schema)),
            "float" => AvroType::Float,
            "double" => AvroType::Double,
            "string" => AvroType::String,
            "bytes" => AvroType::Bytes(BytesFormat::of(schema)),
            "array" if schema.is_object() => AvroType::Array(self.add(attribute(schema, "items", Some)?, namespace)?),
            "map" if schema.is_object() => AvroType::Map(self.add(attribute(schema, "values", Some)?, namespace)?),
            "record" | "error" | "enum" | "fixed" if schema.is_object() => {
                return self.add_named(type_name, schema, namespace);
            }
            name => return self.find(name, namespace),
        };
        Ok(self.push(parsed))
    }

    fn add_named(&mut self, type_name: &str, schema: &Value, outer_namespace: &str) -> Result<TypeIndex, DecodeError> {
        let name = attribute(schema, "name", Value::as_str)?;
        let namespace = schema["namespace"].as_str().unwrap_or(outer_namespace);
        let (namespace, name) = name.rsplit_once('.').unwrap_or((namespace, name));

        // The name is defined first, because the fields of a record may use it.
        let index = self.push(AvroType::Null);
        self.by_full_name.insert(qualified_name(namespace, name)?, index);
        self.types[index] = match type_name {
            "enum" => {
                let as_json = |symbols: &Value| symbols.as_array()?.iter().map(|it| it.as_str().map(quoted)).collect();
                AvroType::Enum(attribute(schema, "symbols", as_json)?)
            }
            "fixed" => {
                AvroType::Fixed { size: attribute(schema, "size", Value::as_u64)?, format: BytesFormat::of(schema) }
            }
            _ => AvroType::Record(self.add_fields(attribute(schema, "fields", Value::as_array)?, namespace)?),
        };
        Ok(index)
    }

    fn add_fields(&mut self, fields: &[Value], namespace: &str) -> Result<Vec<RecordField>, DecodeError> {
        let mut parsed = Vec::with_capacity(fields.len());
        for field in fields {
            let comma = if parsed.is_empty() { "" } else { "," };
            let prefix = format!("{comma}{}:", quoted(attribute(field, "name", Value::as_str)?));
            parsed.push(RecordField { prefix, type_index: self.add(attribute(field, "type", Some)?, namespace)? });
        }
        Ok(parsed)
    }

    fn find(&self, name: &str, namespace: &str) -> Result<TypeIndex, DecodeError> {
        let in_namespace = qualified_name(if name.contains('.') { "" } else { namespace }, name)?;
        let found = self.by_full_name.get(&in_namespace).or_else(|| self.by_full_name.get(name));
        found.copied().ok_or_else(|| DecodeError::new(format!("the type {name:?} is not defined")))
    }

    fn push(&mut self, parsed: AvroType) -> TypeIndex {
        self.types.push(parsed);
        self.types.len() - 1
    }
}

/// Returns a required attribute of a type or a field, if `convert` accepts it.
fn attribute<'a, T>(owner: &'a Value, name: &str, convert: impl Fn(&'a Value) -> Option<T>) -> Result<T, DecodeError> {
    let value = owner.get(name).and_then(convert);
    value.ok_or_else(|| DecodeError::new(format!("the attribute {name:?} is missing or has the wrong type")))
}
