//! Prints a Protobuf descriptor as the text of a `.proto` file.
//!
//! The text has no comments, and all type names are absolute. So a file gives the same text,
//! whether it came as text or as a descriptor.

use std::collections::{HashSet, VecDeque};
use std::ops::RangeInclusive;

use prost_reflect::prost_types::FieldDescriptorProto;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::{
    DynamicMessage, EnumDescriptor, ExtensionDescriptor, FieldDescriptor, FileDescriptor, Kind,
    MessageDescriptor, ServiceDescriptor, Syntax, Value,
};

/// Returns the text of a file.
pub(super) fn print(file: &FileDescriptor) -> String {
    let is_proto3 = file.syntax() == Syntax::Proto3;
    let mut printer = Printer { out: String::new(), depth: 0, is_proto3 };
    printer.line(if is_proto3 { r#"syntax = "proto3";"# } else { r#"syntax = "proto2";"# });
    if !file.package_name().is_empty() {
        printer.line(&format!("package {};", file.package_name()));
    }
    printer.end_section();

    let proto = file.file_descriptor_proto();
    for (index, name) in (0..).zip(&proto.dependency) {
        let kind = if proto.public_dependency.contains(&index) {
            "public "
        } else if proto.weak_dependency.contains(&index) {
            "weak "
        } else {
            ""
        };
        printer.line(&format!("import {kind}{};", quote(name)));
    }
    printer.end_section();

    printer.options(&file.options());
    printer.end_section();

    let mut scope = Scope::new(file.messages(), file.extensions().map(AnyField::from));
    printer.rest_of_scope(&mut scope, file.extensions(), file.enums());
    for service in file.services() {
        printer.service(&service);
    }

    format!("{}\n", printer.out.trim_end())
}

/// A field or an extension.
struct AnyField {
    proto: FieldDescriptorProto,
    kind: Kind,
    options: DynamicMessage,
    is_map: bool,
}

impl AnyField {
    /// The message that the declaration of a map or a group defines.
    fn own_message(&self) -> Option<&MessageDescriptor> {
        self.kind.as_message().filter(|_| self.is_map || self.proto.r#type() == Type::Group)
    }
}

impl From<FieldDescriptor> for AnyField {
    fn from(field: FieldDescriptor) -> Self {
        let proto = field.field_descriptor_proto().clone();
        Self { proto, kind: field.kind(), options: field.options(), is_map: field.is_map() }
    }
}

impl From<ExtensionDescriptor> for AnyField {
    fn from(field: ExtensionDescriptor) -> Self {
        let proto = field.field_descriptor_proto().clone();
        Self { proto, kind: field.kind(), options: field.options(), is_map: false }
    }
}

/// The messages of a file or a message that are not printed yet. Their order must stay, even among
/// those that maps and groups define: records name their message by its index.
struct Scope {
    messages: VecDeque<MessageDescriptor>,
    of_fields: HashSet<String>,
}

impl Scope {
    fn new(
        messages: impl Iterator<Item = MessageDescriptor>,
        fields: impl Iterator<Item = AnyField>,
    ) -> Self {
        let of_fields =
            fields.filter_map(|field| Some(field.own_message()?.name().to_owned())).collect();
        Self { messages: messages.collect(), of_fields }
    }
}

struct Printer {
    out: String,
    depth: usize,
    is_proto3: bool,
}

impl Printer {
    fn line(&mut self, text: &str) {
        self.out.extend(std::iter::repeat_n("  ", self.depth).chain([text, "\n"]));
    }

    fn end_section(&mut self) {
        if !self.out.ends_with("\n\n") {
            self.out.push('\n');
        }
    }

    fn block(&mut self, head: &str, body: impl FnOnce(&mut Self)) {
        self.line(&format!("{head} {{"));
        self.depth += 1;
        body(self);
        self.depth -= 1;
        self.line("}");
    }

    fn options(&mut self, options: &DynamicMessage) {
        for option in assignments(options) {
            self.line(&format!("option {option};"));
        }
    }

    /// Prints the messages before the one that `field` defines. Without a field, it prints all.
    fn messages_before(&mut self, scope: &mut Scope, field: Option<&AnyField>) {
        let last = field.and_then(AnyField::own_message);
        if field.is_some() && last.is_none_or(|last| !scope.messages.contains(last)) {
            return;
        }

        while let Some(message) = scope.messages.pop_front().filter(|message| Some(message) != last)
        {
            if !scope.of_fields.contains(message.name()) {
                self.block(&format!("message {}", message.name()), |printer| {
                    printer.body(&message);
                });
            }
        }
    }

    fn rest_of_scope(
        &mut self,
        scope: &mut Scope,
        extensions: impl Iterator<Item = ExtensionDescriptor>,
        enums: impl Iterator<Item = EnumDescriptor>,
    ) {
        for extension in extensions {
            let head = format!("extend .{}", extension.containing_message().full_name());
            let field = extension.into();
            self.messages_before(scope, Some(&field));
            self.block(&head, |printer| printer.field(&field));
        }

        self.messages_before(scope, None);
        for descriptor in enums {
            self.enumeration(&descriptor);
        }
    }

    fn body(&mut self, message: &MessageDescriptor) {
        self.options(&message.options());

        let inclusive =
            |range: std::ops::Range<u32>| i64::from(range.start)..=i64::from(range.end) - 1;
        self.reserved(message.reserved_ranges().map(inclusive), message.reserved_names());
        for range in message.extension_ranges() {
            self.line(&format!("extensions {};", range_text(&inclusive(range))));
        }

        let extensions = message.child_extensions().map(AnyField::from);
        let mut scope = Scope::new(
            message.child_messages(),
            message.fields().map(AnyField::from).chain(extensions),
        );

        let declared = message.descriptor_proto().field.iter();
        for field in declared.filter_map(|field| message.get_field_by_name(field.name())) {
            match field.containing_oneof().filter(|oneof| !oneof.is_synthetic()) {
                None => {
                    let field = field.into();
                    self.messages_before(&mut scope, Some(&field));
                    self.field(&field);
                }
                // The whole oneof is printed in the place of its first member.
                Some(oneof) if oneof.fields().next() == Some(field) => {
                    let members: Vec<_> = oneof.fields().map(AnyField::from).collect();
                    for member in &members {
                        self.messages_before(&mut scope, Some(member));
                    }
                    self.block(&format!("oneof {}", oneof.name()), |printer| {
                        printer.options(&oneof.options());
                        members.iter().for_each(|member| printer.field(member));
                    });
                }
                Some(_) => {}
            }
        }

        self.rest_of_scope(&mut scope, message.child_extensions(), message.child_enums());
    }

    fn field(&mut self, field: &AnyField) {
        let AnyField { proto, kind, options, is_map } = field;
        let label = match proto.label() {
            _ if *is_map => "",
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            Label::Optional if proto.proto3_optional() => "optional ",
            Label::Optional if self.is_proto3 || proto.oneof_index.is_some() => "",
            Label::Optional => "optional ",
        };

        let default = proto.default_value.as_ref().map(|value| match kind {
            Kind::String => format!("default = {}", quote(value)),
            // A descriptor stores a default of the type bytes already escaped.
            Kind::Bytes => format!(r#"default = "{value}""#),
            _ => format!("default = {value}"),
        });
        let json_name = match &proto.json_name {
            Some(name) if *name != default_json_name(proto.name()) && proto.extendee.is_none() => {
                Some(format!("json_name = {}", quote(name)))
            }
            _ => None,
        };
        let options = in_brackets(default.into_iter().chain(json_name).chain(assignments(options)));

        let name = proto.name();
        let number = proto.number();
        let type_name = match field.own_message() {
            Some(entry) if *is_map => {
                let key = entry.map_entry_key_field();
                let value = entry.map_entry_value_field();
                format!("map<{}, {}>", type_name(&key.kind()), type_name(&value.kind()))
            }
            Some(group) => {
                let head = format!("{label}group {} = {number}{options}", group.name());
                return self.block(&head, |printer| printer.body(group));
            }
            None => type_name(kind),
        };

        self.line(&format!("{label}{type_name} {name} = {number}{options};"));
    }

    fn enumeration(&mut self, descriptor: &EnumDescriptor) {
        self.block(&format!("enum {}", descriptor.name()), |printer| {
            printer.options(&descriptor.options());
            let ranges = descriptor.reserved_ranges();
            let ranges = ranges.map(|range| i64::from(*range.start())..=i64::from(*range.end()));
            printer.reserved(ranges, descriptor.reserved_names());

            // The first one is the default, so their order must stay.
            let declared = descriptor.enum_descriptor_proto().value.iter();
            for value in declared.filter_map(|value| descriptor.get_value_by_name(value.name())) {
                let options = in_brackets(assignments(&value.options()).into_iter());
                printer.line(&format!("{} = {}{options};", value.name(), value.number()));
            }
        });
    }

    fn reserved<'a>(
        &mut self,
        ranges: impl Iterator<Item = RangeInclusive<i64>>,
        names: impl Iterator<Item = &'a str>,
    ) {
        for reserved in ranges.map(|range| range_text(&range)).chain(names.map(quote)) {
            self.line(&format!("reserved {reserved};"));
        }
    }

    fn service(&mut self, service: &ServiceDescriptor) {
        self.block(&format!("service {}", service.name()), |printer| {
            printer.options(&service.options());
            for method in service.methods() {
                let side = |is_stream, message: MessageDescriptor| {
                    format!("({}.{})", if is_stream { "stream " } else { "" }, message.full_name())
                };
                let input = side(method.is_client_streaming(), method.input());
                let output = side(method.is_server_streaming(), method.output());
                let head = format!("rpc {}{input} returns {output}", method.name());
                printer.block(&head, |printer| printer.options(&method.options()));
            }
        });
    }
}

/// Returns the name of a type in a declaration.
pub(super) fn type_name(kind: &Kind) -> String {
    match kind {
        Kind::Message(message) => format!(".{}", message.full_name()),
        Kind::Enum(descriptor) => format!(".{}", descriptor.full_name()),
        scalar => format!("{scalar:?}"),
    }
}

/// Returns `name = value` for each option, sorted by name. A list gives one for each of its items.
fn assignments(options: &DynamicMessage) -> Vec<String> {
    let standard =
        options.fields().map(|(field, value)| (field.name().to_owned(), field.kind(), value));
    let custom = options
        .extensions()
        .map(|(field, value)| (format!("(.{})", field.full_name()), field.kind(), value));
    let mut all: Vec<_> =
        standard.chain(custom).filter(|(name, ..)| name != "uninterpreted_option").collect();
    all.sort_by(|(a, ..), (b, ..)| a.cmp(b));

    let mut assignments = Vec::new();
    for (name, kind, value) in all {
        for item in value.as_list().unwrap_or(std::slice::from_ref(value)) {
            assignments.push(format!("{name} = {}", constant(item, &kind)));
        }
    }
    assignments
}

/// Returns a value in Protobuf's text format. The entries of maps are sorted, so that the text is
/// always the same.
fn constant(value: &Value, kind: &Kind) -> String {
    match (value, kind) {
        (Value::EnumNumber(number), Kind::Enum(descriptor)) => descriptor
            .get_value(*number)
            .map_or_else(|| number.to_string(), |value| value.name().to_owned()),
        (Value::Message(message), _) => {
            let fields = message
                .fields()
                .map(|(field, value)| (field.name().to_owned(), field.kind(), value));
            let extensions = message.extensions();
            let extensions = extensions
                .map(|(field, value)| (format!("[{}]", field.full_name()), field.kind(), value));
            let fields = fields.chain(extensions);
            let fields: Vec<_> = fields
                .map(|(name, kind, value)| format!("{name}: {}", constant(value, &kind)))
                .collect();
            format!("{{ {} }}", fields.join(", "))
        }
        (Value::List(items), _) => {
            let items: Vec<_> = items.iter().map(|item| constant(item, kind)).collect();
            format!("[{}]", items.join(", "))
        }
        (Value::Map(map), Kind::Message(entry)) => {
            let kind = entry.map_entry_value_field().kind();
            let entry = |(key, value): (&prost_reflect::MapKey, _)| {
                format!(
                    "{{ key: {}, value: {} }}",
                    Value::from(key.clone()),
                    constant(value, &kind)
                )
            };
            let mut entries: Vec<_> = map.iter().map(entry).collect();
            entries.sort();
            format!("[{}]", entries.join(", "))
        }
        (Value::F32(number), _) => format!("{number:?}").to_lowercase(),
        (Value::F64(number), _) => format!("{number:?}").to_lowercase(),
        _ => value.to_string(),
    }
}

fn in_brackets(options: impl Iterator<Item = String>) -> String {
    let options: Vec<_> = options.collect();
    if options.is_empty() { String::new() } else { format!(" [{}]", options.join(", ")) }
}

fn range_text(range: &RangeInclusive<i64>) -> String {
    let start = range.start();
    let end = range.end();
    if start == end { start.to_string() } else { format!("{start} to {end}") }
}

fn quote(text: &str) -> String {
    Value::String(text.to_owned()).to_string()
}

fn default_json_name(name: &str) -> String {
    let mut words = name.split('_');
    let first = words.next().unwrap_or_default().chars();
    let capitalized = words.flat_map(|word| {
        word.chars()
            .enumerate()
            .map(|(at, letter)| if at == 0 { letter.to_ascii_uppercase() } else { letter })
    });
    first.chain(capitalized).collect()
}
