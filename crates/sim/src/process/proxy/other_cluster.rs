//! Imitates another cluster at the address of a broker (behaviour metadata_61).
//!
//! The connection leads to a broker of the run's cluster, and these functions change what
//! identifies it: the cluster id, and the addresses of its brokers. Like a real cluster with a
//! topic of the same name, it would accept the client's records.

use bytes::Bytes;
use milena_protocol::messages::{ApiVersionsRequest, MetadataResponse};
use milena_protocol::{
    ApiKey, Decoder, Message, RequestHead, decode_response_header, encode_request, encode_response,
};

const CLUSTER_ID: &str = "another-cluster";

/// Changes an ApiVersions request, so that the broker accepts the other cluster's id and refuses
/// its own (KIP-1242).
pub(super) fn api_versions_request(head: &RequestHead, mut body: Decoder) -> Option<Bytes> {
    let mut request = ApiVersionsRequest::decode(&mut body, head.api_version).ok()?;
    if request.cluster_id.replace(CLUSTER_ID.to_owned())? == CLUSTER_ID {
        request.cluster_id = None;
        request.node_id = -1;
    }
    Some(encode_request(&request, head.api_version, head.correlation_id, None).ok()?.to_bytes())
}

/// Changes a Metadata response without its length prefix. All brokers of the other cluster have the
/// name of this one.
pub(super) fn metadata_response(frame: &Bytes, version: i16, broker: i32) -> Option<Bytes> {
    let mut decoder = Decoder::new(frame.clone());
    let id = decode_response_header(&mut decoder, ApiKey::Metadata, version).ok()?;
    let mut response = MetadataResponse::decode(&mut decoder, version).ok()?;
    response.cluster_id = Some(CLUSTER_ID.to_owned());
    response.brokers.iter_mut().for_each(|other| other.host = format!("broker-{broker}"));
    Some(encode_response(ApiKey::Metadata, version, id, &response).ok()?.to_bytes().slice(4..))
}
