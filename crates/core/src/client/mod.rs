//! The core of all clients: metadata, connections, and the request managers.
//!
//! Kafka: `ConsumerNetworkThread` with `RequestManagers` and `NetworkClientDelegate`. Here, all clients use it.
//!
//! | file | content |
//! |---|---|
//! | `client_engine.rs` | [`ClientEngine`]: the main loop, which passes events to the request managers and polls them |
//! | `request_manager.rs` | [`RequestManager`]: one kind of work that needs requests, for example producing |
//! | `client_core.rs` | [`ClientCore`]: shared by the request managers of a client, which send their requests with it |
//! | `target.rs` | [`Target`]: the broker that a request is for |
//! | `submitted_request.rs` | [`UnsentRequest`], and its state after it was submitted |
//! | `unsent_requests.rs` | finds the brokers for submitted requests, connects to them, and repeats failed requests |
//! | `coordinators.rs` | finds the coordinators of groups and transactions |
//! | `completion.rs` | [`Completion`]: the result of a request |
//! | `client_handle.rs` | [`ClientHandle`]: the callers' side of all clients |
//! | `caller_timeouts.rs` | timeouts of waiting callers, which the driver checks |
//! | `telemetry.rs` | pushes the metrics to the brokers (KIP-714) |
//! | `throttle.rs` | throttle_time_ms |

mod caller_timeouts;
pub(crate) mod calls;
mod client_core;
mod client_engine;
mod client_handle;
mod completion;
mod coordinators;
mod request_manager;
mod submitted_request;
mod target;
mod telemetry;
mod throttle;
mod unsent_requests;

pub use calls::Pending;
pub(crate) use calls::{CallQueue, CallReceiver, Slot};
pub use client_core::ClientCore;
pub use client_engine::ClientEngine;
pub use client_handle::ClientHandle;
pub use completion::Completion;
pub use request_manager::{RequestManager, Turn};
pub use submitted_request::UnsentRequest;
pub use target::Target;

pub use crate::requests::{CoordinatorKey, CoordinatorType};
