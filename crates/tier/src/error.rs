//! Why the bucket cannot be used. The messages are meant for operators, and `file` is a full URL.

use seedlog_runtime::bucket::BucketError;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TierError {
    #[error("this node has no setting `tier`")]
    NotConfigured,
    #[error("tiered storage has never been enabled in this cluster")]
    NeverEnabled,
    #[error(
        "this node's `tier` is {of_node}, and the cluster uses {of_cluster}; correct the setting, or run `seedlog tier \
         claim` if the objects have moved"
    )]
    OtherUrl { of_node: String, of_cluster: String },
    #[error("{file} is missing; correct the setting `tier`, or run `seedlog tier claim` to continue in this bucket")]
    OtherBucket { file: String },
    #[error("cannot {what} {file}: {error}")]
    Request { what: &'static str, file: String, error: BucketError },
    #[error("a lifecycle rule would delete {file} ({rule}); remove the rule, or limit it to other prefixes")]
    Expires { file: String, rule: String },
    /// `what` is a file, or offsets that no file has.
    #[error("{what} is missing or damaged")]
    Lost { what: String },
    #[error("the memory for objects has been in use for too long")]
    NoMemory,
    #[error(
        "another cluster uses {folder}, such as the source or a copy of this one; when it is gone, run `seedlog tier \
         claim`"
    )]
    SharedFolder { folder: String },
}
