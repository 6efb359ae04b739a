//! The APIs for logins (KIP-152), ACLs (KIP-140) and SCRAM credentials (KIP-554).

use crate::error_code::ErrorCode;
use crate::wire::messages;
use bytes::Bytes;

/// In an [`AclFilter`], this resource type, pattern type, operation or permission type selects all.
pub const ACL_ANY: i8 = 1;
/// The pattern type of a filter that selects the ACLs that apply to a resource, including prefixes and `*`.
pub const PATTERN_MATCH: i8 = 2;
pub const PATTERN_LITERAL: i8 = 3;
pub const PATTERN_PREFIXED: i8 = 4;
pub const PERMISSION_DENY: i8 = 2;
pub const PERMISSION_ALLOW: i8 = 3;

pub type DescribeAclsRequest = AclFilter;

messages! {
    SaslHandshakeRequest {
        mechanism: String,
    }

    SaslHandshakeResponse {
        error: ErrorCode,
        mechanisms: Vec<String>,
    }

    SaslAuthenticateRequest {
        auth_bytes: Bytes,
    }

    SaslAuthenticateResponse {
        error: ErrorCode,
        error_message: Option<String>,
        auth_bytes: Bytes,
        /// 0 if the client need not log in again.
        session_lifetime_ms: i64 [1..],
    }

    AclResource {
        resource_type: i8,
        name: String,
        pattern_type: i8,
    }

    AclEntry {
        principal: String,
        host: String,
        operation: i8,
        permission_type: i8,
    }

    AclBinding {
        resource: AclResource,
        entry: AclEntry,
    }

    /// `None` and [`ACL_ANY`] select all values.
    AclFilter {
        resource_type: i8,
        name: Option<String>,
        pattern_type: i8,
        principal: Option<String>,
        host: Option<String>,
        operation: i8,
        permission_type: i8,
    }

    DescribeAclsResponse {
        throttle_time_ms: i32,
        error: ErrorCode,
        error_message: Option<String>,
        resources: Vec<ResourceAcls>,
    }

    ResourceAcls {
        resource: AclResource,
        entries: Vec<AclEntry>,
    }

    CreateAclsRequest {
        bindings: Vec<AclBinding>,
    }

    CreateAclsResponse {
        throttle_time_ms: i32,
        results: Vec<AclResult>,
    }

    AclResult {
        error: ErrorCode,
        error_message: Option<String>,
    }

    DeleteAclsRequest {
        filters: Vec<AclFilter>,
    }

    DeleteAclsResponse {
        throttle_time_ms: i32,
        results: Vec<DeletedAcls>,
    }

    DeletedAcls {
        result: AclResult,
        acls: Vec<DeletedAcl>,
    }

    DeletedAcl {
        result: AclResult,
        binding: AclBinding,
    }

    DescribeUserScramCredentialsRequest {
        /// `None` and an empty list mean all users.
        users: Option<Vec<UserName>>,
    }

    UserName {
        name: String,
    }

    DescribeUserScramCredentialsResponse {
        throttle_time_ms: i32,
        error: ErrorCode,
        error_message: Option<String>,
        users: Vec<DescribedUser>,
    }

    UserResult {
        user: String,
        error: ErrorCode,
        error_message: Option<String>,
    }

    DescribedUser {
        result: UserResult,
        credentials: Vec<DescribedCredential>,
    }

    DescribedCredential {
        /// 1 for SCRAM-SHA-256, 2 for SCRAM-SHA-512.
        mechanism: i8,
        iterations: i32,
    }

    AlterUserScramCredentialsRequest {
        deletions: Vec<CredentialDeletion>,
        upsertions: Vec<CredentialUpsertion>,
    }

    CredentialDeletion {
        user: String,
        mechanism: i8,
    }

    CredentialUpsertion {
        user: String,
        mechanism: i8,
        iterations: i32,
        salt: Bytes,
        salted_password: Bytes,
    }

    AlterUserScramCredentialsResponse {
        throttle_time_ms: i32,
        results: Vec<UserResult>,
    }
}
