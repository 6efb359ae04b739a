//! [`Matcher`]: lets casbin evaluate a matcher, or a part of one, for one request and one rule.
//!
//! An enforcer of casbin tries all its rules. So these enforcers have none, and get the rule as a part of the request.

use crate::functions::FUNCTIONS;
use crate::roles::Roles;
use casbin::rhai::Dynamic;
use casbin::{CoreApi as _, DefaultModel, EnforceArgs, Enforcer, Model as _, NullAdapter};
use futures_util::FutureExt as _;

/// The effect by which any matching rule allows.
pub const ALLOWS_ONLY: &str = "some(where (p_eft == allow))";

/// The names that a matcher has for the values of a request and of a rule, such as `r_sub` and `p_sub`.
pub struct Variables {
    /// The names of [`Request::values`], and then that of [`Request::is_any_topic`].
    pub request: Vec<String>,
    pub rule: Vec<String>,
}

/// One check, in the terms of the adapted model.
#[derive(Clone, Copy, Default)]
pub struct Request<'a> {
    /// The subject, the object and the action.
    pub values: [&'a str; 3],
    /// Whether this is a check for [`crate::ANY_TOPIC`].
    pub is_any_topic: bool,
}

pub struct Matcher {
    enforcer: Enforcer,
    rule_len: usize,
}

impl Matcher {
    /// # Errors
    /// If `text` has a syntax error.
    pub fn new(text: &str, variables: &Variables, roles: &Roles) -> casbin::Result<Matcher> {
        let mut casbin = DefaultModel::default();
        casbin.add_def("e", "e", ALLOWS_ONLY);
        casbin.add_def("m", "m", text);
        casbin.add_def("g", "g", "_, _");
        for (key, tokens) in [("r", [&variables.request[..], &variables.rule].concat()), ("p", Vec::new())] {
            casbin.add_def(key, key, "_");
            casbin.get_mut_model().get_mut(key).and_then(|all| all.get_mut(key)).expect("it was added").tokens = tokens;
        }

        let mut enforcer = run_now(Enforcer::new_raw(casbin, NullAdapter))?;
        for (name, function) in FUNCTIONS {
            enforcer.add_function(name, function);
        }
        // Otherwise, casbin would clear the shared roles.
        enforcer.enable_auto_build_role_links(false);
        enforcer.set_role_manager(roles.manager())?;
        Ok(Matcher { enforcer, rule_len: variables.rule.len() })
    }

    /// Evaluates the matcher. The fields that `rule` lacks are empty.
    ///
    /// # Errors
    /// If an operand has the wrong type.
    pub fn matches(&self, request: Request<'_>, rule: &[String]) -> casbin::Result<bool> {
        #[cfg(test)]
        EVALUATIONS.set(EVALUATIONS.get() + 1);
        let of_rule = (0..self.rule_len).map(|at| rule.get(at).map_or("", String::as_str).into());
        let values = request.values.into_iter().map(Into::into).chain([request.is_any_topic.into()]).chain(of_rule);
        self.enforcer.enforce(Arguments(values.collect()))
    }
}

/// Runs a casbin function synchronously. Such functions are async only because they could read files.
pub fn run_now<T>(result: impl Future<Output = casbin::Result<T>>) -> casbin::Result<T> {
    result.now_or_never().expect("it reads no file")
}

struct Arguments(Vec<Dynamic>);

impl EnforceArgs for Arguments {
    fn try_into_vec(self) -> casbin::Result<Vec<Dynamic>> {
        Ok(self.0)
    }

    /// Only casbin's caching enforcer uses the key.
    fn cache_key(&self) -> u64 {
        0
    }
}

#[cfg(test)]
thread_local! {
    /// How often this thread has called casbin.
    pub static EVALUATIONS: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}
