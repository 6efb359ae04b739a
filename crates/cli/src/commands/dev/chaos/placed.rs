//! A fault at one request, as a sweep reports it and `--only-fault` reads it.

use super::kinds::FaultKind;
use clap::ValueEnum as _;
use seedlog_kafka::Api;
use std::fmt;
use std::str::FromStr;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlacedFault {
    pub kind: FaultKind,
    pub api: Api,
    /// Counts the requests of this client id and API, from 1.
    pub request_number: u64,
    pub client_id: String,
}

impl PlacedFault {
    /// The value of `--only-fault`. The client id comes last, because it may contain colons.
    pub fn flag_value(&self) -> String {
        format!("{}:{:?}:{}:{}", self.kind, self.api, self.request_number, self.client_id)
    }
}

impl fmt::Display for PlacedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {:?} #{} of {:?}", self.kind, self.api, self.request_number, self.client_id)
    }
}

impl FromStr for PlacedFault {
    type Err = &'static str;

    fn from_str(given: &str) -> Result<PlacedFault, &'static str> {
        let [kind, api, number, client_id] = given.splitn(4, ':').collect::<Vec<_>>()[..] else {
            return Err("expected KIND:REQUEST:NUMBER:CLIENT, such as lost-response:Produce:3:shop");
        };
        let api = Api::ALL.iter().find(|known| format!("{known:?}").eq_ignore_ascii_case(api));
        Ok(PlacedFault {
            kind: FaultKind::from_str(kind, false).map_err(|_| "the kind is unknown; see `seedlog dev --help`")?,
            api: *api.ok_or("expected a request such as Produce, Fetch, Heartbeat or OffsetCommit")?,
            request_number: number.parse().ok().filter(|number| *number > 0).ok_or("requests are numbered from 1")?,
            client_id: client_id.to_owned(),
        })
    }
}
