//! The settings of clients, brokers and topics, with Kafka's names. Kafka: `ConfigDef`.
//!
//! Start with [`settings!`]: one row defines a field, its default, its documentation, and how it is
//! set and described by name. The row names a [`ValueForm`], which parses and prints the value.
//! [`properties`] reads the files in which Java programs keep their settings.

#![forbid(unsafe_code)]

pub mod form;
mod printable;
pub mod properties;
mod security_protocol;
mod table;

pub use form::{ConfigType, ValueForm};
pub use printable::{printable_name, printable_value};
pub use security_protocol::SecurityProtocol;
pub use table::{Row, Settings, Value, assign, describe};
