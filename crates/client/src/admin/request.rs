//! [`AdminRequest`]: a call that is sent when it is awaited.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fmt,
    pin::Pin,
    time::Duration,
};

pub(super) use milena_core::admin::Versioned;
use milena_core::admin::{AdminApiHandler, AdminKey as _, RetryPolicy, Target};
use milena_protocol::Request;

use super::Admin;
use crate::error::{Error, ErrorKind, Fault, Result};

/// The future of an [`AdminRequest`].
pub type AdminFuture<T> = Pin<Box<dyn Future<Output = Result<T>> + Send>>;

/// A request of an [`Admin`] client. Set its options first; awaiting it sends the request.
///
/// If the future is dropped before it completes, the cluster may or may not have made the change.
///
/// ```compile_fail
/// #![deny(unused_must_use)]
/// # fn run(admin: milena::Admin) {
/// admin.delete_topics(["orders"]); // not awaited, and so not sent: the compiler warns
/// # }
/// ```
#[must_use = "an admin request is sent when it is awaited"]
pub struct AdminRequest<T> {
    admin: Admin,
    timeout: Duration,
    call: Box<dyn FnOnce(Call) -> AdminFuture<T> + Send>,
}

/// The client and the deadline of a request.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) admin: Admin,
    pub(super) timeout: Duration,
}

impl Call {
    /// Sends a request at once, and returns the future of its response.
    pub(super) fn send<R: Request>(
        &self,
        target: Target,
        request: Versioned<R>,
        policy: RetryPolicy,
    ) -> impl Future<Output = Result<R::Response>> + Send + use<R> {
        let handle = self.admin.0.handle.clone();
        let response = handle.submit(target, request, self.admin.0.clock.now() + self.timeout, policy);
        async move {
            let response = response.await;
            let response = response.map_err(|error| Error::of_request(error, &handle.metadata().view()))?;
            Ok(response.decode::<R>()?)
        }
    }

    /// Starts a call immediately, and returns the future of its results. Its items may belong to different brokers.
    pub(super) fn send_items<H: AdminApiHandler<Key: fmt::Display>>(
        &self,
        handler: H,
        keys: Vec<H::Key>,
    ) -> impl Future<Output = Result<PerItem<H::Key, H::Value>>> + Send + use<H> {
        let (handle, now) = (self.admin.0.handle.clone(), self.admin.0.clock.now());
        let pending =
            check_unique(&keys).map(|()| handle.submit_items(handler, keys.clone(), now, now + self.timeout));
        async move {
            let results = pending?.await;
            let view = handle.metadata().view();
            let results =
                results.map_err(|error| Error::of_request(error, &view))?.into_iter().map(|(key, result)| {
                    let result = result.map_err(|error| Error::of_item(&key.target(), error, &view));
                    (key, result)
                });
            Ok(PerItem::in_order(keys, results))
        }
    }

    /// The timeout for the broker in the request. It must not be longer than the client waits for the answer: otherwise the
    /// client would repeat a request that the broker is still executing, and get an error such as TOPIC_ALREADY_EXISTS.
    pub(super) fn timeout_ms(&self) -> i32 {
        i32::try_from(self.timeout.min(self.admin.0.request_timeout).as_millis()).unwrap_or(i32::MAX)
    }
}

/// Refuses a call that names an item twice.
pub(super) fn check_unique<K: Ord + fmt::Display>(items: &[K]) -> Result<()> {
    let mut seen = BTreeSet::new();
    match items.iter().find(|item| !seen.insert(*item)) {
        Some(item) => {
            Err(Error::new(ErrorKind::Refused, Fault::Caller, format!("the call names `{item}` twice")))
        }
        None => Ok(()),
    }
}

impl<T> AdminRequest<T> {
    pub(super) fn new<F>(admin: &Admin, call: impl FnOnce(Call) -> F + Send + 'static) -> Self
    where
        F: Future<Output = Result<T>> + Send + 'static,
    {
        let call = Box::new(move |with| Box::pin(call(with)) as AdminFuture<T>);
        Self { admin: admin.clone(), timeout: admin.0.timeout, call }
    }

    /// Sets the timeout, including retries, instead of default.api.timeout.ms.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }
}

impl<T> IntoFuture for AdminRequest<T> {
    type Output = Result<T>;
    type IntoFuture = AdminFuture<T>;

    fn into_future(self) -> Self::IntoFuture {
        (self.call)(Call { admin: self.admin, timeout: self.timeout })
    }
}

impl<T> fmt::Debug for AdminRequest<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AdminRequest").field("timeout", &self.timeout).finish_non_exhaustive()
    }
}

/// The results of a request with several items, in the order of the request.
#[derive(Clone, Debug)]
#[must_use = "each item can fail: check the results, or call `all`"]
pub struct PerItem<K, T>(Vec<(K, Result<T>)>);

impl<K: Ord + fmt::Display, T> PerItem<K, T> {
    /// Sorts the results of a broker's answer into the order of the request.
    pub(super) fn in_order(asked: Vec<K>, answered: impl IntoIterator<Item = (K, Result<T>)>) -> Self {
        let mut by_item: BTreeMap<K, VecDeque<Result<T>>> = BTreeMap::new();
        for (item, outcome) in answered {
            by_item.entry(item).or_default().push_back(outcome);
        }
        let mut outcome_of = |item: &K| {
            by_item
                .get_mut(item)
                .and_then(VecDeque::pop_front)
                .unwrap_or_else(|| Err(Error::incomplete(&item.to_string())))
        };
        let outcomes = asked.into_iter().map(|item| {
            let outcome = outcome_of(&item);
            (item, outcome)
        });
        Self(outcomes.collect())
    }
}

impl<K, T> PerItem<K, T> {
    /// For an answer that has its results in the order of the request, without the items.
    pub(super) fn by_position(
        asked: Vec<K>,
        results: impl ExactSizeIterator<Item = Result<T>>,
    ) -> Result<Self> {
        if results.len() != asked.len() {
            return Err(Error::incomplete("a result for each item"));
        }
        Ok(Self(asked.into_iter().zip(results).collect()))
    }

    /// Returns the values of all items.
    ///
    /// # Errors
    /// The error of the first item that has failed.
    pub fn all(self) -> Result<Vec<T>> {
        self.0.into_iter().map(|(_, outcome)| outcome).collect()
    }

    pub(super) fn map<U>(self, convert: impl Fn(T) -> U) -> PerItem<K, U> {
        PerItem(self.0.into_iter().map(|(item, outcome)| (item, outcome.map(&convert))).collect())
    }

    /// Iterates over the items and their results.
    pub fn iter(&self) -> std::slice::Iter<'_, (K, Result<T>)> {
        self.0.iter()
    }
}

impl<K, T> IntoIterator for PerItem<K, T> {
    type Item = (K, Result<T>);
    type IntoIter = std::vec::IntoIter<Self::Item>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<'a, K, T> IntoIterator for &'a PerItem<K, T> {
    type Item = &'a (K, Result<T>);
    type IntoIter = std::slice::Iter<'a, (K, Result<T>)>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_in_the_order_of_the_request() -> Result<()> {
        let per_item = PerItem::in_order(vec!["a", "b"], [("b", Ok(2)), ("a", Ok(1))]);
        assert_eq!(per_item.all()?, [1, 2]);
        let incomplete = PerItem::in_order(vec!["a", "b"], [("b", Ok(2))]);
        assert_eq!(incomplete.all().expect_err("lacks one").to_string(), "the broker's answer lacks a");
        Ok(())
    }
}
