//! The few functions of librdkafka that programs call directly, written in Rust.

#![allow(unsafe_code, reason = "the signatures have raw pointers")]

use std::ffi::{CString, c_char};

pub use crate::types::{
    RDKafka as rd_kafka_t, RDKafkaConfRes as rd_kafka_conf_res_t,
    RDKafkaRespErr as rd_kafka_resp_err_t, RDKafkaType as rd_kafka_type_t,
};
use crate::util::cstr_to_owned;

/// Returns the member id of a consumer, or null for other clients. `CString::from_raw` frees it.
///
/// # Safety
/// `client` is the `native_ptr` of a client that still exists.
pub unsafe fn rd_kafka_memberid(client: *const rd_kafka_t) -> *mut c_char {
    // SAFETY: the caller guarantees it.
    let group = unsafe { &*client }.group.get();
    let id = group.and_then(|group| CString::new(group.group_metadata().member_id).ok());
    id.map_or(std::ptr::null_mut(), CString::into_raw)
}

/// Makes a client fail permanently, to test how a program handles that.
///
/// # Safety
/// `client` is the `native_ptr` of a client that still exists, and `reason` is a C string.
pub unsafe fn rd_kafka_test_fatal_error(
    client: *mut rd_kafka_t,
    code: rd_kafka_resp_err_t,
    reason: *const c_char,
) -> rd_kafka_resp_err_t {
    // SAFETY: the caller guarantees both.
    let (client, reason) = unsafe { (&*client, cstr_to_owned(reason)) };
    client.events.set_fatal(code.into(), format!("test_fatal_error: {reason}"));
    rd_kafka_resp_err_t::RD_KAFKA_RESP_ERR_NO_ERROR
}
