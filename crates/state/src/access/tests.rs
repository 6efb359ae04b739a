use super::*;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

fn update(access: &Access, changes: impl IntoIterator<Item = AccessChange>) -> AccessUpdate {
    let random = Secret(access.revision.to_le_bytes().to_vec());
    AccessUpdate { revision: access.revision, random, changes: changes.into_iter().collect() }
}

fn changed(access: &Access, changes: impl IntoIterator<Item = AccessChange>) -> Result<Access, BadAccess> {
    access.updated(update(access, changes))
}

fn set(user: &str, mechanism: Mechanism) -> AccessChange {
    let key = Secret(vec![201; 4]);
    let credential = Credential {
        mechanism,
        iterations: 1,
        salt: vec![1],
        stored_key: key.clone(),
        server_key: key,
        is_paired: false,
    };
    AccessChange::SetCredential { user: user.to_owned(), credential }
}

fn delete(user: &str, mechanism: Mechanism) -> AccessChange {
    AccessChange::DeleteCredential { user: user.to_owned(), mechanism }
}

prop_compose! {
    fn bindings()(
        principal in select(&["User:a", "User:CN=a", "User:*"][..]),
        resource_type in select(&ResourceType::ALL[..2]),
        is_prefix: bool,
        name in "[a*äö]{1,4}",
        operation in select(&Operation::ALL[..3]),
    ) -> Binding {
        Binding { principal: principal.parse().unwrap(), resource_type, is_prefix, name, operation }
    }
}

proptest! {
    #[test]
    fn the_lookup_finds_the_same_bindings_as_a_scan(all in vec(bindings(), 0..200), asked in bindings()) {
        let access = changed(&Access::default(), all.into_iter().map(AccessChange::AddBinding)).unwrap();
        let own: Vec<_> = access.bindings.iter().filter(|it| it.principal == asked.principal).collect();
        assert_eq!(access.bindings.of_principal(&asked.principal).collect::<Vec<_>>(), own);

        let mut found = access.bindings.covering(&asked.principal, asked.resource_type, &asked.name);
        found.sort();
        let scanned = own.into_iter().filter(|it| it.resource_type == asked.resource_type && it.covers(&asked.name));
        assert_eq!(found, scanned.collect::<Vec<_>>());
        assert_eq!(codec::decode(&codec::encode(&access)), Some(access));
    }
}

#[test]
fn a_user_ends_with_its_last_credential_and_returns_with_a_new_serial() {
    let both = changed(&Access::default(), Mechanism::ALL.map(|it| set("ann", it))).unwrap();
    let serial = both.user("ann").unwrap().get(Mechanism::Sha256).unwrap().serial;
    let one = changed(&both, [delete("ann", Mechanism::Sha512)]).unwrap();
    assert!(one.user("ann").unwrap().has_serial(serial));

    let none = changed(&one, [delete("ann", Mechanism::Sha256)]).unwrap();
    assert_eq!(none.users().len(), 0);
    let again = changed(&none, [set("ann", Mechanism::Sha256)]).unwrap();
    assert!(!again.user("ann").unwrap().has_serial(serial));
    assert_eq!(again.decoy_key(), both.decoy_key());
    assert!(!format!("{again:?}").contains("201"));
}

#[test]
fn a_delayed_copy_of_an_update_does_not_bring_back_a_deleted_user() {
    let add = update(&Access::default(), [set("ann", Mechanism::Sha256)]);
    let added = Access::default().updated(add.clone()).unwrap();
    let deleted = changed(&added, [delete("ann", Mechanism::Sha256)]).unwrap();
    assert_eq!(deleted.updated(add), Err(BadAccess::Outdated));
}

#[test]
fn at_the_limit_a_password_can_still_be_changed() {
    let users = (0..USERS_MAX).map(|number| set(&number.to_string(), Mechanism::Sha256));
    let full = changed(&Access::default(), users).unwrap();
    changed(&full, [set("7", Mechanism::Sha512)]).unwrap();
    let refused = changed(&full, [set("ann", Mechanism::Sha256)]);
    assert_eq!(refused, Err(BadAccess::TooManyUsers { wanted: 1001, max: 1000 }));
}

#[test]
fn a_principal_is_read_back_as_written_unless_it_could_match_nobody() {
    for text in ["User:*", "User:a:b,c=d", "User:CN=web", "User:CN=Shop, Inc.", "User:CN=spiffe://example.org/web"] {
        assert_eq!(text.parse::<Principal>().unwrap().to_string(), text);
    }
    for text in ["ann", "user:ann", "Group:ops", "User:", "User:CN=", "User:a\n", "User:CN=web,O=shop"] {
        assert!(text.parse::<Principal>().is_err(), "{text}");
    }
}
