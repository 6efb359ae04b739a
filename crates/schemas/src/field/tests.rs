use super::*;

const ORDER: &str = r#"{"id": 9007199254740993, "customer": {"id": 42, "name": "Ada L"}, "code": "7", "paid": true,
    "items": [{"sku": "a"}, {"sku": "b"}], "total": 12.50, "note": null, "http.status": 200,
    "title": "Tom and Jerry", "at": "2026-03-01T10:00:00Z", "url": "/?a=1&b=2", "grid": [[1], [2, 3]]}"#;

fn matches(condition: &str, json: &str) -> Option<bool> {
    let comparisons = condition.parse::<FieldCondition>().expect(condition).comparisons;
    comparisons.iter().try_fold(true, |all, it| Some(it.evaluate(json.as_bytes())? == FieldOutcome::Holds && all))
}

#[test]
fn a_field_is_compared_by_its_path_and_its_type() {
    let equal = [
        "customer.id = 42",
        "$.customer.id==42.0",
        "customer.name = Ada L",
        "customer.name = 'Ada L'",
        "id = 9007199254740993",
        "code = 7",
        r#"code = "7""#,
        "paid = true",
        "items.sku = b",
        "total = 12.5",
        "note = null",
        "http.status = 200",
        "customer.id = 42 and paid = true && code=7",
        "title = Tom and Jerry",
        r#"title = Tom and Jerry AND customer.name = "Ada L" and code = '7' and total > 12"#,
        "items[1].sku = b",
        "items[*].sku = b",
        "grid[1][0] = 2",
        "code < 10",
        "id > 9007199254740992",
        "at >= 2026-03-01 and at < 2026-03-02",
        "at <= 2026-03-01 and at < 2026-03-01 10:30 and at > 2026-03-01T11:00:00+05:00",
        "items.sku != c",
        "customer != null",
        "url = /?a=1&b=2",
    ];
    for condition in equal {
        assert_eq!(matches(condition, ORDER), Some(true), "{condition}");
    }
    let different = [
        "id = 42",
        "id = 9007199254740992",
        "customer = 42",
        r#"customer.id = "42""#,
        "customer.id.x = 42",
        "customer.name = ada l",
        r#"paid = "true""#,
        "missing = null",
        "missing != 1",
        "customer.id = 42 and paid = false",
        "items[0].sku = b",
        "items.sku != a",
        "total <= 12",
    ];
    for condition in different {
        assert_eq!(matches(condition, ORDER), Some(false), "{condition}");
    }
}

#[test]
fn a_document_that_is_not_json_or_too_deep_has_no_result() {
    for json in ["", "a = 1", r#"{"a": 1} x"#, &"[".repeat(100_000), &format!(r#"{{"b":{}"#, "[".repeat(100_000))] {
        assert_eq!(matches("a = 1", json), None);
    }
}

#[test]
fn a_field_that_cannot_be_compared_is_absent() {
    for condition in ["missing = 1", "items[2].sku = a", "customer[0] = 1", "title > 5", "total > 2026-01-01"] {
        let comparison = &condition.parse::<FieldCondition>().unwrap().comparisons[0];
        assert_eq!(comparison.evaluate(ORDER.as_bytes()), Some(FieldOutcome::Absent), "{condition}");
    }
}

#[test]
fn other_queries_are_refused() {
    let malformed = ["", "a", "= 1", "a =", r#"a = "open"#, "a = 1 and", "a = x and", &"a=1".repeat(400)];
    let operators = ["a ~ x", "a =~ x", "a => 1", "a === 1", "a like x", "a in (1, 2)", "a > 1k", "!a = 1"];
    let paths = ["a[-1] = 1", "a[1:2] = 1", r#"a["b"] = 1"#, "not a = 1", "(a = 1)", "len(a) > 1", "a and b = 1"];
    let joins = [
        "a = x or b = 2",
        "a = x || b = 2",
        "a=x,b=2",
        "a = x & b = 2",
        "a = x b = 2",
        "a = paid or refunded",
        "a=1&b=2",
        "a = 1 and b",
        "a = x and b like y",
        "a = x and b is null",
        r#"a = "x" or b = 2"#,
        "a = 'x' or b = 'y'",
        "a = x and b ~ y",
    ];
    for given in [&malformed[..], &operators, &paths, &joins].concat() {
        assert!(given.parse::<FieldCondition>().is_err(), "{given}");
    }
}
