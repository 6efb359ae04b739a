//! Converts the `oidc-` settings into those of a node. It does not call the issuer, so that a node starts while that is
//! down.

use super::error::SettingError;
use super::layers::Setting;
use super::settings::Settings;
use super::source::SettingSource;
use super::value::Url;
use crate::args::local_path;
use seedlog_auth::token::{KeyFetcher, KeyLocation, TokenRules, TokenSettings};
use seedlog_runtime::tls;
use std::sync::Arc;

impl Settings {
    /// # Errors
    /// If a setting is invalid or missing.
    pub fn token_settings(&self) -> Result<Option<TokenSettings>, SettingError> {
        let invalid = |name, from: &SettingSource, why: &str| SettingError::Invalid {
            name,
            from: from.clone(),
            why: why.to_owned(),
        };
        let Some(Setting { value: Url(issuer), from }) = &self.oidc_issuer else {
            // The other settings have defaults, which a printed configuration repeats.
            let without_default = ["oidc-audience", "oidc-keys", "oidc-keys-token-file", "oidc-ca-file"];
            let stray = self
                .printable
                .iter()
                .find(|it| without_default.contains(&it.name) && it.from != SettingSource::Default);
            return stray.map_or(Ok(None), |it| Err(invalid(it.name, &it.from, "it needs oidc-issuer")));
        };
        let audiences = self.oidc_audience.as_ref().map_or_default(|audiences| audiences.value.0.clone());
        if audiences.is_empty() {
            let why = "it needs oidc-audience, or a token for any other service would be valid here";
            return Err(invalid("oidc-issuer", from, why));
        }

        let (name, from, location) = match &self.oidc_keys {
            None => ("oidc-issuer", from, Some(KeyLocation::Discovery { issuer: issuer.clone() })),
            Some(Setting { value: Url(url), from }) if url.contains("://") => {
                ("oidc-keys", from, Some(KeyLocation::Url(url.clone())))
            }
            Some(Setting { value: Url(path), from }) => {
                ("oidc-keys", from, local_path::expand(path).map(KeyLocation::File))
            }
        };
        let location = location.ok_or_else(|| invalid(name, from, "expected a URL or a path"))?;
        let read_ca = |ca: &Setting<std::path::PathBuf>| {
            tls::read_pem(&ca.value).map_err(|error| invalid("oidc-ca-file", &ca.from, &error.to_string()))
        };
        let ca_pem = self.oidc_ca_file.as_ref().map(read_ca).transpose()?;
        let keys =
            KeyFetcher::new(location, ca_pem.as_deref().map(str::as_bytes)).map_err(|why| invalid(name, from, &why))?;
        let keys = keys.with_token_file(self.oidc_keys_token_file.as_ref().map(|file| file.value.clone()));

        let rules = TokenRules {
            issuer: issuer.clone(),
            audiences,
            audience_claim: self.oidc_audience_claim.value.clone(),
            user_claim: self.oidc_user_claim.value.clone(),
        };
        Ok(Some(TokenSettings { rules, keys: Arc::new(keys), shares_user_names: self.oidc_share_user_names.value }))
    }
}
