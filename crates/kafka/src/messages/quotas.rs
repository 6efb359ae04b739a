//! The APIs that describe and change the quotas of clients (KIP-546).

use crate::error_code::ErrorCode;
use crate::wire::messages;

messages! {
    DescribeClientQuotasRequest {
        components: Vec<QuotaFilter>,
        is_strict: bool,
    }

    QuotaFilter {
        entity_type: String,
        match_type: i8,
        name: Option<String>,
    }

    DescribeClientQuotasResponse {
        throttle_time_ms: i32,
        error: ErrorCode,
        error_message: Option<String>,
        entries: Option<Vec<QuotaEntry>>,
    }

    QuotaEntry {
        entity: Vec<QuotaEntity>,
        values: Vec<QuotaValue>,
    }

    QuotaEntity {
        entity_type: String,
        name: Option<String>,
    }

    QuotaValue {
        key: String,
        /// The bits of an `f64`.
        value: i64,
    }

    AlterClientQuotasRequest {
        entries: Vec<QuotaAlteration>,
        validate_only: bool,
    }

    QuotaAlteration {
        entity: Vec<QuotaEntity>,
        operations: Vec<QuotaOperation>,
    }

    QuotaOperation {
        key: String,
        /// The bits of an `f64`.
        value: i64,
        is_removal: bool,
    }

    AlterClientQuotasResponse {
        throttle_time_ms: i32,
        entries: Vec<AlteredQuota>,
    }

    AlteredQuota {
        error: ErrorCode,
        error_message: Option<String>,
        entity: Vec<QuotaEntity>,
    }
}
