//! Finds "did you mean" suggestions for a misspelled topic or setting name.

/// The `names` that differ from `given` by at most two typing errors, the most similar first. A short name may have
/// fewer errors. Upper and lower case count as equal.
pub fn similar_names<'a>(given: &'a str, names: &'a [impl AsRef<str>]) -> impl Iterator<Item = &'a str> {
    (0..=(given.len() / 3).min(2)).flat_map(move |errors| {
        names
            .iter()
            .map(AsRef::as_ref)
            .filter(move |name| differs_by_at_most(given.as_bytes(), name.as_bytes(), errors))
    })
}

/// Whether two names differ by at most `errors` typos: missing, extra, wrong or swapped letters. Unlike a full edit
/// distance, this takes linear time, so that a caller with long names cannot keep the node busy.
fn differs_by_at_most(one: &[u8], other: &[u8], errors: usize) -> bool {
    let prefix_len = one.iter().zip(other).take_while(|(a, b)| a.eq_ignore_ascii_case(b)).count();
    let one = &one[prefix_len..];
    let other = &other[prefix_len..];
    if errors == 0 || one.is_empty() || other.is_empty() {
        return one.len().max(other.len()) <= errors;
    }
    let matches_after_skipping = |a: usize, b: usize| differs_by_at_most(&one[a..], &other[b..], errors - 1);
    let is_swapped = matches!((one, other), ([a, b, ..], [c, d, ..]) if a == d && b == c);
    matches_after_skipping(1, 0)
        || matches_after_skipping(0, 1)
        || matches_after_skipping(1, 1)
        || (is_swapped && matches_after_skipping(2, 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_closest_name_comes_first_and_a_distant_one_never() {
        let names = ["a", "borders", "logs", "orders"];
        for given in ["order", "oders", "odrers", "ORDERS", "orders-2", "orderz"] {
            assert_eq!(similar_names(given, &names).next(), Some("orders"), "{given}");
        }
        assert_eq!(similar_names("lgos", &names).next(), Some("logs"));
        for given in ["b", "bills", "orders-eu"] {
            assert_eq!(similar_names(given, &names).next(), None, "{given}");
        }
    }
}
