//! Decides which clients appear in one row of the client list.

use seedlog_runtime::ClientName;
use std::fmt;

/// The clients with the same user, host and stem of the client id. All of them have the same owner.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClientGroup(ClientName);

impl ClientGroup {
    pub fn of(client: &ClientName) -> ClientGroup {
        ClientGroup(ClientName { client_id: client.client_id_stem(), ..client.clone() })
    }

    /// The group for the same user, without a host and a client id.
    pub fn whole_user(self) -> ClientGroup {
        ClientGroup(ClientName { subject: self.0.subject, ..ClientName::default() })
    }

    /// What the clients have in common.
    pub fn name(&self) -> &ClientName {
        &self.0
    }
}

/// The client ids of a group. A quota needs the exact id, so a single one is shown in full, and several as a pattern.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ClientIds {
    common_prefix: Option<String>,
    are_several: bool,
}

impl ClientIds {
    pub fn add(&mut self, client: &ClientName) {
        let Some(id) = client.client_id.as_deref() else { return };
        let prefix = self.common_prefix.get_or_insert_with(|| id.to_owned());
        if prefix != id {
            let common = prefix.chars().zip(id.chars()).take_while(|(one, other)| one == other);
            let length = common.map(|(character, _)| character.len_utf8()).sum();
            prefix.truncate(length);
            self.are_several = true;
        }
    }
}

impl fmt::Display for ClientIds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.common_prefix.as_deref().unwrap_or_default())?;
        f.write_str(if self.are_several { "*" } else { "" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(ids: &[&str]) -> String {
        let mut all = ClientIds::default();
        for id in ids {
            all.add(&ClientName { client_id: Some((*id).into()), ..ClientName::default() });
        }
        all.to_string()
    }

    #[test]
    fn one_id_is_exact_and_several_are_a_pattern() {
        assert_eq!(shown(&["billing-1", "billing-1"]), "billing-1");
        assert_eq!(shown(&["billing-1", "billing-12", "billing-2"]), "billing-*");
        assert_eq!(shown(&["job-1ä", "job-1ö"]), "job-1*");
        assert_eq!(shown(&[]), "");
    }
}
