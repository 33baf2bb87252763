//! [`TopicAnswers`]: which request has brought the state that the view has for each topic.
//!
//! This file is the home of one rule (behaviour metadata_74): **a call that waits is refused only
//! by a response about its topic, to a request that was sent after the call began, and that the
//! merge has accepted.** The same kind of response is needed wherever a call promises the present
//! state of the cluster.
//!
//! A newer version of the view proves none of the three. Suppose that a client was denied `orders`,
//! an operator grants the ACL, and the program sends again. The next response may be about another
//! topic, or it may answer a request from before the grant. In both cases the view has a new
//! version and the old error. And if the topic was recreated with more partitions, the merge sets
//! the first responses aside until the new id is confirmed, so the view keeps the old count.
//!
//! So the requests are numbered. A call takes a [`RequestMark`] when it begins, and later asks for
//! the answer [`since`](TopicAnswers::since) that mark.

use std::sync::Arc;

use super::stale_metadata_guard::ResponseSource;
use crate::cluster::TopicMap;

/// A point in the sequence of a client's metadata requests. Each request has the next mark, and a
/// call takes that of the last request before it. The default is before the first request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestMark(pub(super) u64);

/// The last response that has contained a topic.
#[derive(Clone, Copy, Debug)]
pub(super) struct TopicAnswer {
    pub(super) request: RequestMark,
    pub(super) source: ResponseSource,
    /// False if the response contradicts the view, which stays until further responses confirm the
    /// change.
    pub(super) is_accepted: bool,
}

/// The last response for each topic of the view, and for each topic with an error.
#[derive(Clone, Debug, Default)]
pub(super) struct TopicAnswers {
    by_topic: TopicMap<TopicAnswer>,
    /// The last answered request for all topics that the client uses.
    last_full_request: RequestMark,
}

impl TopicAnswers {
    /// Returns the response that has brought the view's state of a topic, if its request was sent
    /// after `mark`.
    pub(super) fn since(&self, topic: &str, mark: RequestMark) -> Option<&TopicAnswer> {
        self.by_topic.get(topic).filter(|answer| answer.is_accepted && answer.request > mark)
    }

    /// Whether a request for all topics was sent after `mark`, and has been answered.
    pub(super) fn has_full_response_since(&self, mark: RequestMark) -> bool {
        self.last_full_request > mark
    }

    /// Whether no change of any topic still waits for its confirmation.
    pub(super) fn are_all_accepted(&self) -> bool {
        self.by_topic.values().all(|answer| answer.is_accepted)
    }

    /// Whether a request after this one has been answered for the topic. A request for all topics
    /// and one for some topics can be in flight together, and the older one may return last.
    pub(super) fn is_superseded(&self, topic: &str, request: RequestMark) -> bool {
        self.by_topic.get(topic).is_some_and(|answer| answer.request > request)
    }

    pub(super) fn record(&mut self, topic: Arc<str>, answer: TopicAnswer) {
        self.by_topic.insert(topic, answer);
    }

    /// Records the response to a request for all topics, after which the view has only the topics
    /// that `keeps` accepts.
    pub(super) fn record_full(&mut self, request: RequestMark, keeps: impl Fn(&str) -> bool) {
        self.last_full_request = request;

        let dropped: Vec<_> = self.by_topic.names().filter(|name| !keeps(name)).cloned().collect();
        for topic in dropped {
            self.by_topic.remove(&topic);
        }
    }
}
