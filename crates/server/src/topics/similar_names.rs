//! Finds the names that a caller may have meant.

/// The `names` that differ from `given` by at most two typing errors, the most similar first. A short name may have
/// fewer errors. Upper and lower case count as equal.
pub fn similar<'a>(given: &'a str, names: &'a [impl AsRef<str>]) -> impl Iterator<Item = &'a str> {
    (0..=(given.len() / 3).min(2)).flat_map(move |errors| {
        names
            .iter()
            .map(AsRef::as_ref)
            .filter(move |name| differs_by_at_most(given.as_bytes(), name.as_bytes(), errors))
    })
}

/// An error is a missing, an extra or a wrong letter, or two letters in the wrong order. Unlike a full edit distance,
/// this takes linear time, so that a caller with long names cannot keep the node busy.
fn differs_by_at_most(one: &[u8], other: &[u8], errors: usize) -> bool {
    let equal = one.iter().zip(other).take_while(|(a, b)| a.eq_ignore_ascii_case(b)).count();
    let one = &one[equal..];
    let other = &other[equal..];
    if errors == 0 || one.is_empty() || other.is_empty() {
        return one.len().max(other.len()) <= errors;
    }
    let without = |a: usize, b: usize| differs_by_at_most(&one[a..], &other[b..], errors - 1);
    let is_swapped = matches!((one, other), ([a, b, ..], [c, d, ..]) if a == d && b == c);
    without(1, 0) || without(0, 1) || without(1, 1) || (is_swapped && without(2, 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_closest_name_comes_first_and_a_distant_one_never() {
        let names = ["a", "borders", "logs", "orders"];
        for given in ["order", "oders", "odrers", "ORDERS", "orders-2", "orderz"] {
            assert_eq!(similar(given, &names).next(), Some("orders"), "{given}");
        }
        assert_eq!(similar("lgos", &names).next(), Some("logs"));
        for given in ["b", "bills", "orders-eu"] {
            assert_eq!(similar(given, &names).next(), None, "{given}");
        }
    }
}
