//! Protobuf: fields are compared by their numbers. Their names, and the values of enums, are not in
//! the data.

use std::collections::HashSet;

use prost_reflect::{FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, OneofDescriptor};

use super::walk::{Check, Reason, Walk, each};
use crate::server::printer::type_name;

pub(super) fn can_read(reader: &FileDescriptor, writer: &FileDescriptor) -> Vec<Reason> {
    ProtobufCheck(Walk::default()).run(|check| {
        let ours = reader.package_name();
        let theirs = writer.package_name();
        if ours != theirs {
            return check
                .refuse(format!("the reader's package is `{ours}`, and the writer's `{theirs}`"));
        }

        each(writer.messages(), |message| check.declared(reader, &message))
    })
}

struct ProtobufCheck(Walk<String>);

impl Check for ProtobufCheck {
    /// The full name of a message, which is the same on both sides.
    type Pair = String;

    fn walk(&mut self) -> &mut Walk<String> {
        &mut self.0
    }
}

impl ProtobufCheck {
    /// Compares a message of the writer's file, and those within it. A record can have any of them.
    fn declared(&mut self, file: &FileDescriptor, writer: &MessageDescriptor) -> bool {
        self.at(writer.name(), |check| {
            match file.parent_pool().get_message_by_name(writer.full_name()) {
                _ if writer.is_map_entry() => true,
                None => check.refuse("the reader lacks this message"),
                Some(reader) => {
                    check.message(&reader, writer)
                        & check.descend(|check| {
                            each(writer.child_messages(), |child| check.declared(file, &child))
                        })
                }
            }
        })
    }

    fn message(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) -> bool {
        self.assume(writer.full_name().to_owned(), |check| {
            check.spend(reader.fields().len() + writer.fields().len());

            let fields_fit = each(writer.fields(), |field| {
                check.at(field.name(), |check| check.field(reader, &field))
            });

            let added = reader.fields().filter(|field| writer.get_field(field.number()).is_none());
            let adds_no_required = each(added.filter(FieldDescriptor::is_required), |field| {
                check.at(field.name(), |check| {
                    check.refuse("the reader requires a field that the writer lacks")
                })
            });

            let oneofs_fit = each(reader.oneofs(), |oneof| {
                check.at(oneof.name(), |check| check.oneof(&oneof, writer))
            });

            fields_fit && adds_no_required && oneofs_fit
        })
    }

    fn field(&mut self, message: &MessageDescriptor, writer: &FieldDescriptor) -> bool {
        let reader = message.get_field(writer.number());
        // A field must not move out of a oneof that the reader still has.
        if let Some(name) = oneof_name(writer)
            && reader.as_ref().and_then(oneof_name).as_ref() != Some(&name)
            && self.spend(message.oneofs().len())
            && message.oneofs().any(|oneof| oneof.name() == name)
        {
            return self.refuse(format!("the reader's oneof {name} lacks this field"));
        }

        let Some(reader) = reader else {
            return !writer.is_required() || self.refuse("the reader lacks this required field");
        };
        if reader.is_required() != writer.is_required() {
            return self.refuse("the field is required in only one of the schemas");
        }

        match (reader.kind(), writer.kind()) {
            (Kind::Message(ours), Kind::Message(theirs)) if reader.is_map() && writer.is_map() => {
                self.kind(&ours.map_entry_key_field().kind(), &theirs.map_entry_key_field().kind())
                    & self.kind(
                        &ours.map_entry_value_field().kind(),
                        &theirs.map_entry_value_field().kind(),
                    )
            }
            _ if reader.is_map() != writer.is_map() => {
                self.refuse("the field is a map in only one of the schemas")
            }
            _ if reader.is_group() != writer.is_group() => {
                self.refuse("the field is a group in only one of the schemas")
            }
            (ours, theirs) if !self.kind(&ours, &theirs) => false,
            (Kind::String | Kind::Bytes | Kind::Message(_), _) => true,
            // Repeated numbers may be packed.
            _ => {
                reader.is_list() == writer.is_list()
                    || self.refuse("the number is repeated in only one of the schemas")
            }
        }
    }

    fn kind(&mut self, reader: &Kind, writer: &Kind) -> bool {
        match (reader, writer) {
            (Kind::Message(reader), Kind::Message(writer))
                if reader.full_name() == writer.full_name() =>
            {
                self.message(reader, writer)
            }
            _ if family(reader).is_some() && family(reader) == family(writer) => true,
            _ => self.refuse(format!(
                "the reader's {} cannot read {}",
                type_name(reader),
                type_name(writer)
            )),
        }
    }

    /// A reader keeps only one field of a oneof. So the writer must not be able to set two of them.
    fn oneof(&mut self, reader: &OneofDescriptor, writer: &MessageDescriptor) -> bool {
        let written = reader.fields().filter_map(|field| writer.get_field(field.number()));
        let choices: HashSet<_> =
            written.map(|field| oneof_name(&field).ok_or(field.number())).collect();
        choices.len() < 2
            || self.refuse("the reader's oneof has fields that the writer can set together")
    }
}

fn oneof_name(field: &FieldDescriptor) -> Option<String> {
    field
        .containing_oneof()
        .filter(|oneof| !oneof.is_synthetic())
        .map(|oneof| oneof.name().to_owned())
}

/// Returns a type that stands for all scalars with the same encoding.
fn family(kind: &Kind) -> Option<Kind> {
    Some(match kind {
        Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => {
            Kind::Int64
        }
        Kind::Sint32 | Kind::Sint64 => Kind::Sint64,
        Kind::String | Kind::Bytes => Kind::Bytes,
        Kind::Fixed32 | Kind::Sfixed32 => Kind::Fixed32,
        Kind::Fixed64 | Kind::Sfixed64 => Kind::Fixed64,
        Kind::Float | Kind::Double => kind.clone(),
        Kind::Message(_) => return None,
    })
}
