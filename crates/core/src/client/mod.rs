//! The core of all clients: metadata, connections, and the request managers.
//!
//! Kafka: `ConsumerNetworkThread` with `RequestManagers` and `NetworkClientDelegate`. Here, all
//! clients use it.
//!
//! Start with [`ClientEngine`], the main loop. It passes events to its [`RequestManager`]s and
//! polls them. They send requests with the [`ClientCore`], which finds the broker of a [`Target`],
//! connects, retries, and returns a [`Completion`]. The application has a [`ClientHandle`]. Its
//! calls reach a manager through a `CallQueue`, and their results return as a [`Pending`].

pub(crate) mod calls;
mod client_core;
mod client_engine;
mod client_handle;
mod coordinators;
mod submitted_request;
mod telemetry;
mod throttle;
mod unsent_requests;

pub use calls::Pending;
pub(crate) use calls::{CallQueue, CallReceiver, Slot};
pub use client_core::{ClientCore, RequestManager, Turn};
pub use client_engine::ClientEngine;
pub use client_handle::ClientHandle;
pub use submitted_request::{Completion, Target, UnsentRequest};

pub use crate::requests::{CoordinatorKey, CoordinatorType};
