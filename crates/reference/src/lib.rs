//! Keeps the generated pages of docs/reference up to date. A test in a module named `reference` builds the Markdown
//! from the code, and compares it with the page. `ci/docs --generate` makes these tests rewrite the pages instead.

const BEGIN: &str = "<!-- Generated from the code by `ci/docs --generate`. Do not edit. -->\n";
const END: &str = "\n<!-- End of the generated part. -->\n";

/// The generated part of a page. The text before and after it is written by hand.
#[derive(Default)]
pub struct Markdown(String);

impl Markdown {
    /// Adds a heading or a paragraph, which is Markdown already.
    pub fn block(&mut self, markdown: &str) {
        self.0 += &format!("\n{markdown}\n");
    }

    pub fn preformatted(&mut self, text: &str) {
        self.block(&format!("```text\n{}\n```", text.trim_end()));
    }

    /// Begins a table.
    pub fn table(&mut self, headers: &[&str]) {
        self.block(&format!("| {} |\n|{}", headers.join(" | "), "---|".repeat(headers.len())));
    }

    /// Adds a row to the table. A cell is plain text, except for `code` in backticks.
    pub fn row(&mut self, cells: &[&str]) {
        let cells: Vec<_> = cells.iter().map(|cell| escape(cell.trim())).collect();
        self.0 += &format!("| {} |\n", cells.join(" | "));
    }

    /// # Panics
    /// If the generated part of this file in docs/reference differs.
    #[allow(clippy::disallowed_methods, reason = "the page is a source file")]
    pub fn assert_is_in(self, file: &str) {
        let path = format!("{}/../../docs/reference/{file}", env!("CARGO_MANIFEST_DIR"));
        let page = std::fs::read_to_string(&path).expect(&path);
        let (before, rest) = page.split_once(BEGIN).expect("the page marks the beginning of its generated part");
        let (_, after) = rest.split_once(END).expect("the page marks the end of its generated part");

        println!("If docs/reference/{file} is out of date, run `ci/docs --generate`.");
        expect_test::expect_file![path].assert_eq(&[before, BEGIN, &self.0, END, after].concat());
    }
}

/// The words as code, separated by commas.
pub fn code(words: impl IntoIterator<Item = impl std::fmt::Display>) -> String {
    words.into_iter().map(|word| format!("`{word}`")).collect::<Vec<_>>().join(", ")
}

/// The text with a full stop, and with a capital letter unless it begins with a name.
pub fn sentence(text: &str) -> String {
    let text = text.trim().trim_end_matches('.');
    if text.starts_with("seedlog") || text.starts_with("gRPC") {
        return format!("{text}.");
    }
    let mut letters = text.chars();
    let first = letters.next().expect("the description is not empty");
    format!("{}{}.", first.to_uppercase(), letters.as_str())
}

fn escape(cell: &str) -> String {
    let mut escaped = String::new();
    let mut is_code = false;
    for letter in cell.replace('\n', " ").chars() {
        is_code ^= letter == '`';
        if letter == '|' || (!is_code && "\\<*".contains(letter)) {
            escaped.push('\\');
        }
        escaped.push(letter);
    }
    escaped
}
