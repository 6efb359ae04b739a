//! The APIs that read and change settings.

use crate::error_code::ErrorCode;
use crate::wire::messages;

messages! {
    Resource {
        /// One of the constants of this type.
        kind: i8,
        name: String,
    }

    Config {
        name: String,
        value: Option<String>,
    }

    DescribeConfigsRequest {
        resources: Vec<ConfigQuery>,
        include_synonyms: bool [1..],
        include_documentation: bool [3..],
    }

    ConfigQuery {
        resource: Resource,
        /// `None` means all settings.
        names: Option<Vec<String>>,
    }

    DescribeConfigsResponse {
        throttle_time_ms: i32,
        resources: Vec<DescribedResource>,
    }

    DescribedResource {
        result: ResourceResult,
        configs: Vec<DescribedConfig>,
    }

    ResourceResult {
        error: ErrorCode,
        error_message: Option<String>,
        resource: Resource,
    }

    DescribedConfig {
        config: Config,
        read_only: bool,
        is_default: bool [..=0],
        /// [`DescribedConfig::OF_TOPIC`] or [`DescribedConfig::DEFAULT`].
        source: i8 [1..],
        is_sensitive: bool,
        synonyms: Vec<Synonym> [1..],
        value_type: i8 [3..],
        documentation: Option<String> [3..],
    }

    Synonym {
        config: Config,
        source: i8,
    }

    /// Settings that the request does not name return to their defaults.
    AlterConfigsRequest {
        resources: Vec<ByResource<Config>>,
        validate_only: bool,
    }

    IncrementalAlterConfigsRequest {
        resources: Vec<ByResource<ConfigChange>>,
        validate_only: bool,
    }

    ByResource<C> {
        resource: Resource,
        configs: Vec<C>,
    }

    ConfigChange {
        name: String,
        /// One of the constants of this type.
        operation: i8,
        value: Option<String>,
    }

    AlterConfigsResponse {
        throttle_time_ms: i32,
        resources: Vec<ResourceResult>,
    }
}

pub type IncrementalAlterConfigsResponse = AlterConfigsResponse;

impl Resource {
    pub const TOPIC: i8 = 2;
    pub const BROKER: i8 = 4;
    pub const GROUP: i8 = 32;
}

impl DescribedConfig {
    pub const OF_TOPIC: i8 = 1;
    /// Kafka's `DYNAMIC_DEFAULT_BROKER_CONFIG`.
    pub const OF_CLUSTER: i8 = 3;
    pub const DEFAULT: i8 = 5;
    pub const OF_GROUP: i8 = 8;
}

impl ConfigChange {
    pub const SET: i8 = 0;
    pub const DELETE: i8 = 1;
    pub const APPEND: i8 = 2;
    pub const SUBTRACT: i8 = 3;
}
