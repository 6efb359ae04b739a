//! A restore to an earlier point keeps what the backup shows to be revoked later.

use crate::fixtures::node::Node;
use crate::fixtures::tls::{Certs, Secured, shown};
use crate::fixtures::user::User;
use serde_json::{Value, json};

#[test]
fn later_revocations_and_denials_apply_unless_a_flag_skips_them() {
    let Secured { node, certs, .. } = &Secured::start(|_| {});
    let root = User::of(&node.rpc).with_certificate(certs, "root-client");
    root.must("produce -t orders -m paid");
    let mut passwords = Vec::new();
    for name in ["kept", "leaked", "rotated"] {
        passwords.push((name, root.add_user(name)));
        root.must(&format!("acl allow {name} --operation read --topic orders"));
    }
    root.must("acl deny kept --operation write --topic lifted");

    root.must("topic delete orders --yes");
    root.must("user delete leaked --yes");
    root.add_user("rotated --replace");
    root.add_user("later");
    root.must("acl remove kept --deny --all");
    root.must("acl deny kept --operation write --topic added");
    root.must("backup create backup");

    let names =
        |list: &Value, field: &str| Value::from_iter(list.as_array().unwrap().iter().map(|it| it[field].clone()));
    let all = ["kept", "leaked", "rotated"];
    for (dir, flag, expected) in [
        ("safe", "", json!([["kept", "rotated"], ["kept", "rotated"], ["added", "lifted"]])),
        ("exact", " --with-revoked-access", json!([all, all, ["lifted"]])),
    ] {
        let said = root.must(&format!("backup restore backup {dir} --until-deletion orders{flag}"));
        assert_eq!(said.contains("dropped the password of \"leaked\""), flag.is_empty(), "{said}");

        let certs = Certs::init(root.path(dir).join("certs"));
        let restored = Node::start_with(&["--tls", "--data-dir", &shown(&root.path(dir))]);
        let root = User::of(&restored.rpc).with_certificate(&certs, "root-client");
        let (users, acls) = (root.json("user list"), root.json("acl list"));
        let found = [
            names(&users["users"], "name"),
            names(&acls["acls"], "principal"),
            names(&acls["denials"], "resource_name"),
        ];
        assert_eq!(json!(found), expected, "{dir}");
        for (name, password) in &passwords {
            let read = User::of(&restored.rpc).with_login(&certs, name, password).command("consume orders").output();
            assert_eq!(read.unwrap().status.success(), *name == "kept" || !flag.is_empty(), "{name} in {dir}");
        }
    }
}
