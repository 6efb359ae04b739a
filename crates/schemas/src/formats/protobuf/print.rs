//! Prints a descriptor in the syntax of a `.proto` file, for people to read. Options and services are left out.

use prost_types::field_descriptor_proto::Label;
use prost_types::{DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto};

/// Deeper levels are not indented further, so that the text stays proportional to the descriptor.
const INDENT_LEVELS_MAX: usize = 6;

pub fn print_file(file: &FileDescriptorProto) -> String {
    let mut printer = Printer { text: String::new(), level: 0, is_proto3: file.syntax() == "proto3" };
    printer.line(&format!("syntax = {:?};", file.syntax.as_deref().unwrap_or("proto2")));
    if let Some(package) = &file.package {
        printer.line(&format!("package {package};"));
    }
    for import in &file.dependency {
        printer.line(&format!("import {import:?};"));
    }
    printer.types(&file.message_type, &file.enum_type);
    printer.text
}

struct Printer {
    text: String,
    level: usize,
    is_proto3: bool,
}

impl Printer {
    fn types(&mut self, messages: &[DescriptorProto], enums: &[EnumDescriptorProto]) {
        for message in messages {
            self.block("message", message.name(), |printer| {
                message.field.iter().for_each(|field| printer.field(field));
                printer.types(&message.nested_type, &message.enum_type);
            });
        }
        for enumeration in enums {
            self.block("enum", enumeration.name(), |printer| {
                for value in &enumeration.value {
                    printer.line(&format!("{} = {};", value.name(), value.number()));
                }
            });
        }
    }

    fn field(&mut self, field: &FieldDescriptorProto) {
        let label = match field.label() {
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            Label::Optional if self.is_proto3 && field.oneof_index.is_none() => "",
            Label::Optional => "optional ",
        };
        let type_name = match &field.type_name {
            Some(name) => name.trim_start_matches('.').to_owned(),
            None => field.r#type().as_str_name().trim_start_matches("TYPE_").to_lowercase(),
        };
        self.line(&format!("{label}{type_name} {} = {};", field.name(), field.number()));
    }

    fn block(&mut self, keyword: &str, name: &str, content: impl FnOnce(&mut Printer)) {
        self.text.push('\n');
        self.line(&format!("{keyword} {name} {{"));
        self.level += 1;
        content(self);
        self.level -= 1;
        self.line("}");
    }

    fn line(&mut self, line: &str) {
        self.text += &"  ".repeat(self.level.min(INDENT_LEVELS_MAX));
        self.text += line;
        self.text.push('\n');
    }
}
