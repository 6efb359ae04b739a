//! Merges several patched versions of one source file, so that one build has all bugs. Each changed function gets the
//! body `if <the bug is on> { patched body } else { original body }`.
//!
//! A bug is on if the program's file has its name. So each child process of a sweep or a shrink has the same bug.
//!
//! The source is formatted by rustfmt, so the indentation shows where a function ends.

use std::path::{Path, PathBuf};

/// A source file with the changes of the bugs that were added so far.
pub struct SwitchedSource {
    functions: Vec<Function>,
    /// The lines after the last body.
    rest: String,
}

#[derive(Clone, Default)]
struct Function {
    /// All lines between the previous body and this one. They end with the signature.
    head: String,
    body: String,
    /// The compiler accepts only one body: the function is `const` or returns `impl Trait`.
    is_fixed: bool,
    /// The patched bodies, each as `if .. { .. } else `.
    branches: String,
    /// The functions that patches add before this one.
    added: String,
}

/// What one bug changes in one file.
pub struct SourceChange(Vec<Function>);

impl SwitchedSource {
    pub fn new(source: &str) -> SwitchedSource {
        let mut functions = Vec::new();
        let mut next = Function::default();
        // The line that ends the current function, from its signature on.
        let mut end = None;
        let mut is_in_body = false;
        for line in source.split_inclusive('\n') {
            if is_in_body && end.as_deref() != Some(line) {
                next.body += line;
                continue;
            }
            if is_in_body {
                functions.push(std::mem::take(&mut next));
                end = None;
            }
            next.head += line;
            let is_modifier = |word: &&str| word.starts_with("pub") || ["async", "const", "unsafe"].contains(word);
            if line.split_whitespace().find(|word| !is_modifier(word)) == Some("fn") {
                end = Some(format!("{}}}\n", &line[..line.len() - line.trim_start().len()]));
                next.is_fixed = line.contains("const fn ");
            }
            next.is_fixed |= line.contains("-> impl ");
            if line.ends_with(";\n") || line.ends_with("}\n") {
                end = None;
            }
            is_in_body = end.is_some() && line.ends_with("{\n");
        }
        SwitchedSource { functions, rest: next.head + &*next.body }
    }

    /// Computes what a bug changes in this file. `None` if `patched` does more than change bodies and add functions
    /// between two others.
    pub fn change(&self, bug: &str, patched: &str) -> Option<SourceChange> {
        let patched = SwitchedSource::new(patched);
        let mut new = patched.functions.iter();
        let changes = self.functions.iter().map(|old| {
            let mut change = Function::default();
            let same = loop {
                match new.next()? {
                    same if same.head == old.head => break same,
                    Function { head, body, .. } => change.added.extend([head.as_str(), body]),
                }
            };
            if same.body != old.body {
                change.branches = format!("if {} {{\n{}}} else ", switch_condition(bug), same.body);
            }
            (!old.is_fixed || same.body == old.body).then_some(change)
        });
        let changes = changes.collect::<Option<_>>()?;
        (new.next().is_none() && patched.rest == self.rest).then_some(SourceChange(changes))
    }

    pub fn add(&mut self, SourceChange(changes): SourceChange) {
        for (function, change) in self.functions.iter_mut().zip(changes) {
            function.branches += &change.branches;
            function.added += &change.added;
        }
    }

    pub fn source(&self) -> String {
        let function = |Function { head, body, branches, added, .. }: &Function| {
            if branches.is_empty() {
                format!("{added}{head}{body}")
            } else {
                format!("{added}{head}{branches}{{\n{body}}}\n")
            }
        };
        self.functions.iter().map(function).collect::<String>() + &*self.rest
    }
}

/// Gives the program a second name, under which it has this bug.
pub fn link_with_bug(program: &Path, bug: &str) -> Result<PathBuf, String> {
    let named = program.with_file_name(bug);
    // An earlier build may have left the name.
    let _ = std::fs::remove_file(&named);
    std::fs::hard_link(program, &named).map_err(|error| format!("{}: {error}", named.display()))?;
    Ok(named)
}

/// The bug whose body is the last one to begin at or before `line` of a switched source.
pub fn name_before(source: &str, line: usize) -> Option<&str> {
    let names =
        source.lines().take(line).filter_map(|line| line.split_once("program.ends_with(\"")?.1.split('"').next());
    names.last()
}

/// The source of an expression that is true if the bug is on. It uses only `std`, so it compiles in every crate.
fn switch_condition(bug: &str) -> String {
    let is_named = format!("std::env::current_exe().is_ok_and(|program| program.ends_with({bug:?}))");
    format!("{{ static ON: std::sync::OnceLock<bool> = std::sync::OnceLock::new(); *ON.get_or_init(|| {is_named}) }}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str = "\
const MAX: u8 = 1;

impl A {
    fn declared();

    pub(crate) async fn one(
        a: u8,
    ) -> u8 {
        if a > 1 {
            return 1;
        }
        2
    }

    fn all() -> impl Iterator<Item = u8> {
        0..3
    }
}
";

    #[test]
    fn two_bugs_share_a_function_and_one_of_them_adds_another() {
        let mut file = SwitchedSource::new(SOURCE);
        assert_eq!(file.source(), SOURCE);
        let added = "    fn four() -> u8 {\n        4\n    }\n\n    fn all";
        file.add(file.change("a", &SOURCE.replace("        2\n", "        3\n")).unwrap());
        file.add(file.change("b", &SOURCE.replace("return 1", "return four()").replace("    fn all", added)).unwrap());
        let source = file.source().replace(&switch_condition("a"), "A").replace(&switch_condition("b"), "B");
        let words = source.split_whitespace().collect::<Vec<_>>().join(" ");
        let one = "u8 { if A { if a > 1 { return 1; } 3 } else if B { if a > 1 { return four(); } 2 } \
                   else { if a > 1 { return 1; } 2 } } fn four() -> u8 { 4 } fn all()";
        assert!(words.contains(one), "{words}");
    }

    #[test]
    fn a_constant_a_signature_and_an_opaque_type_cannot_be_switched() {
        for (old, new) in [("= 1", "= 2"), ("a: u8", "mut a: u8"), ("0..3", "0..=3"), ("    }\n}\n", "    }\n}\n//\n")]
        {
            assert!(SwitchedSource::new(SOURCE).change("a", &SOURCE.replace(old, new)).is_none(), "{old}");
        }
    }
}
