//! Ways to a login, or to permissions, that an operator has not intended.

use crate::fixtures::doctor::{Places, refs};
use crate::fixtures::metrics::Metrics;
use crate::fixtures::node::{Node, SOON};
use crate::fixtures::requests::http_as;
use crate::fixtures::tls::Secured;
use crate::fixtures::user::User;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use seedlog_client::Login;
use seedlog_client::kafka::messages::{AlterUserScramCredentialsRequest, CredentialDeletion, CredentialUpsertion};
use seedlog_client::kafka::{Connection, ErrorCode};
use seedlog_runtime::clock::timeout;
use serde_json::json;

const SHA_512: i8 = 2;

fn new_password(user: &str) -> AlterUserScramCredentialsRequest {
    let upsertion = CredentialUpsertion {
        user: user.to_owned(),
        mechanism: SHA_512,
        iterations: 4096,
        salt: "salt".into(),
        salted_password: vec![7; 64].into(),
    };
    AlterUserScramCredentialsRequest { deletions: Vec::new(), upsertions: vec![upsertion] }
}

#[tokio::test]
async fn a_node_without_passwords_does_not_fall_back_to_the_certificate() {
    let places = Places::new();
    let node = Node::agent(&refs(&places.flags(1, "server")), &[]);
    let root = User::of(&node.rpc).with_certificate(&places.certs, "root-client");
    root.must("topic list");
    root.with_login(&places.certs, "ann", "wrong").fails("topic create x", 1, "without the setting `passwords`");

    let channel = places.certs.dialer("root-client").channel(&node.rpc).unwrap();
    assert_eq!(http_as(&channel, Some(&Login::new("ann", "wrong")), "GET /v1/topics", "").await.0, 403);
}

#[tokio::test]
async fn nobody_can_plant_a_user_before_access_control_is_switched_on() {
    let node = Node::start_with(&[]);
    let mut connection = Connection::open(&Default::default(), &node.rpc).await.unwrap();
    assert_eq!(connection.call(&new_password("eve")).await.unwrap().results[0].error, ErrorCode::SECURITY_DISABLED);
}

#[tokio::test]
async fn a_change_of_one_mechanism_ends_the_password_of_user_add_for_both() {
    let Secured { node, certs, .. } = &Secured::start(|_| {});
    let root = User::of(&node.rpc).with_certificate(certs, "root-client");
    root.add_user("changed");
    root.add_user("deleted");

    let mut request = new_password("changed");
    request.deletions.push(CredentialDeletion { user: "deleted".to_owned(), mechanism: SHA_512 });
    let mut connection = Connection::open(&certs.dialer("root-client"), &node.rpc).await.unwrap();
    connection.call(&request).await.unwrap();
    assert_eq!(root.json("user list")["users"], json!([{"name": "changed", "mechanisms": ["SCRAM-SHA-512"]}]));
}

#[tokio::test]
async fn a_connection_tries_one_password_at_a_time_even_if_the_node_remembers_the_right_one() {
    let Secured { node, certs, .. } = &Secured::start(|_| {});
    let password = User::of(&node.rpc).with_certificate(certs, "root-client").add_user("ann");
    let channel = certs.dialer("nobody-client").channel(&node.rpc).unwrap();
    let guess =
        async |password: &str| http_as(&channel, Some(&Login::new("ann", password)), "GET /metrics", "").await.0;
    assert_eq!(guess(&password).await, 200);

    // When the first guess has failed, the others have arrived too.
    let mut wrong: FuturesUnordered<_> = (0..40).map(|_| guess("wrong")).collect();
    assert_eq!(wrong.next().await, Some(401));
    drop(wrong);
    assert_eq!(timeout(SOON, guess(&password)).await.unwrap(), 200);
    let tried = Metrics::of(&node.http).unwrap().get("failed_logins_total");
    assert!((2.0..20.0).contains(&tried), "{tried}");
}
