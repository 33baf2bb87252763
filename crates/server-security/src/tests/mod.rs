//! Tests of logins with the private parts of the crate.

mod authenticator;
mod token_validator;
