//! The rules for the names in users and bindings.

/// For the name of a user, of a certificate in a principal, and of a resource.
const NAME_BYTES_MAX: usize = 255;

/// `what` names the kind of name in the error.
pub(super) fn check_name(what: &str, name: &str) -> Result<(), String> {
    if name.is_empty() || name.len() > NAME_BYTES_MAX {
        return Err(format!("the {what} has {} bytes, expected 1 to {NAME_BYTES_MAX}", name.len()));
    }
    if name.contains(char::is_control) {
        return Err(format!("the {what} {name:?} contains a control character"));
    }
    Ok(())
}

/// # Errors
/// Why no user can have this name.
pub fn check_user_name(name: &str) -> Result<(), String> {
    check_name("user name", name)?;
    if name.contains(':') {
        return Err(format!("the user name {name:?} contains `:`, which Basic authentication does not allow"));
    }
    if name == "*" || name.starts_with("CN=") {
        return Err(format!("the user name {name:?} is reserved: in ACLs, `*` is everyone and `CN=` a certificate"));
    }
    Ok(())
}
