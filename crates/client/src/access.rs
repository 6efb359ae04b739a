//! Calls that manage the users and ACLs of the cluster. Any node accepts them.

use crate::client::Client;
use crate::error::Error;
use seedlog_api::v1::{
    Acl, CheckAccessRequest, CheckAccessResponse, CreateAclsRequest, DeleteAclsRequest, DeleteUserRequest,
    ListAclsRequest, ListAclsResponse, ListUsersRequest, SetUserRequest, SetUserResponse, User,
};

impl Client {
    pub fn has_tls(&self) -> bool {
        self.options.dialer.has_tls()
    }

    /// Adds a user, who has no permissions yet.
    ///
    /// # Errors
    /// [`ApiError::UserExists`](crate::ApiError::UserExists) if the user has another password. Without TLS, the call
    /// fails before it sends the password. It is safe to retry the call.
    pub async fn add_user(&self, name: &str, password: &str) -> Result<SetUserResponse, Error> {
        self.send_password(SetUserRequest { name: name.into(), password: password.into(), replace: false }).await
    }

    /// Like [`Client::add_user`], but replaces the password if the user exists. This ends the user's streams and
    /// connections, and keeps its ACLs.
    pub async fn set_user(&self, name: &str, password: &str) -> Result<SetUserResponse, Error> {
        self.send_password(SetUserRequest { name: name.into(), password: password.into(), replace: true }).await
    }

    async fn send_password(&self, request: SetUserRequest) -> Result<SetUserResponse, Error> {
        self.options.dialer.check_protects_passwords()?;
        let call = |request| async { self.admin.clone().set_user(request).await };
        self.unary(request, call).await
    }

    /// Returns all users, sorted by name.
    ///
    /// # Errors
    /// Any [`Error`]. The call changes nothing.
    pub async fn list_users(&self) -> Result<Vec<User>, Error> {
        let call = |request| async { self.admin.clone().list_users(request).await };
        Ok(self.unary(ListUsersRequest {}, call).await?.users)
    }

    /// Deletes a user and the ACLs that allow it something, and
    /// ends its streams and connections on all nodes. Returns the number of the ACLs.
    ///
    /// # Errors
    /// [`ApiError::UnknownUser`](crate::ApiError::UnknownUser). If [`Error::outcome`] is unknown, the user may be
    /// deleted.
    pub async fn delete_user(&self, name: &str) -> Result<u32, Error> {
        let call = |request| async { self.admin.clone().delete_user(request).await };
        Ok(self.unary(DeleteUserRequest { name: name.to_owned() }, call).await?.deleted_acls)
    }

    /// Adds all of the ACLs, or none. An ACL that already exists is not an error.
    ///
    /// # Errors
    /// [`ApiError::AccessRefused`](crate::ApiError::AccessRefused) with the reason. It is safe to retry the call.
    pub async fn create_acls(&self, acls: Vec<Acl>) -> Result<(), Error> {
        let call = |request| async { self.admin.clone().create_acls(request).await };
        self.unary(CreateAclsRequest { acls, denials: Vec::new() }, call).await.map(drop)
    }

    /// As [`Client::create_acls`], for ACLs that deny. They need feature level 8.
    pub async fn create_denials(&self, denials: Vec<Acl>) -> Result<(), Error> {
        let count = denials.len();
        let call = |request| async { self.admin.clone().create_acls(request).await };
        if self.unary(CreateAclsRequest { acls: Vec::new(), denials }, call).await?.denial_count as usize != count {
            let what = "this node has no ACLs that deny; upgrade the cluster, and raise its feature level".to_owned();
            return Err(Error::Server(crate::ApiError::AccessRefused { what }));
        }
        Ok(())
    }

    /// Returns the ACLs that allow: those of one principal, such as `User:billing`, or all. The policy file is not
    /// included.
    ///
    /// # Errors
    /// Any [`Error`]. The call changes nothing.
    pub async fn list_acls(&self, principal: Option<&str>) -> Result<Vec<Acl>, Error> {
        Ok(self.list_acls_and_denials(principal).await?.acls)
    }

    /// As [`Client::list_acls`], with the ACLs that deny.
    pub async fn list_acls_and_denials(&self, principal: Option<&str>) -> Result<ListAclsResponse, Error> {
        let request = ListAclsRequest { principal: principal.unwrap_or_default().to_owned() };
        let call = |request| async { self.admin.clone().list_acls(request).await };
        self.unary(request, call).await
    }

    /// Removes exactly these ACLs, and returns those that existed.
    ///
    /// # Errors
    /// If [`Error::outcome`] is unknown, the ACLs may be removed. It is safe to retry the call.
    pub async fn delete_acls(&self, acls: Vec<Acl>) -> Result<Vec<Acl>, Error> {
        let call = |request| async { self.admin.clone().delete_acls(request).await };
        Ok(self.unary(DeleteAclsRequest { acls, denials: Vec::new() }, call).await?.deleted)
    }

    /// As [`Client::delete_acls`], for ACLs that deny.
    pub async fn delete_denials(&self, denials: Vec<Acl>) -> Result<Vec<Acl>, Error> {
        let call = |request| async { self.admin.clone().delete_acls(request).await };
        Ok(self.unary(DeleteAclsRequest { acls: Vec::new(), denials }, call).await?.deleted_denials)
    }

    /// Tells which ACLs, and which rule of this node's policy file, allow an operation.
    ///
    /// # Errors
    /// Any [`Error`]. The call changes nothing.
    pub async fn check_access(&self, request: CheckAccessRequest) -> Result<CheckAccessResponse, Error> {
        let call = |request| async { self.admin.clone().check_access(request).await };
        self.unary(request, call).await
    }
}
