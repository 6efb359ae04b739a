"""The administration of users: their SCRAM credentials."""

from fixtures.raw.acls import ANY_ACL, on_cluster, on_topic
from fixtures.raw.protocol import ask, succeeded
from fixtures.raw.sasl import SHA_256, SHA_512, credential, credential_name

from ..registry import case, tool_case
from ..secured import PASSWORD, USER


def names(*users: str) -> list[dict]:
    return [{"name": user} for user in users]


@case("AlterUserScramCredentials", secured=True)
def life_cycle(run):
    def alter(label, **request):
        run.compare(label, **request)
        run.compare_effect(f"{label}, description", "DescribeUserScramCredentials", users=names(user))
        logins = {mechanism: run.system.can_log_in(user, PASSWORD, mechanism) for mechanism in (SHA_256, SHA_512)}
        run.observe(f"{label}, logins", logins)

    user = run.name("user")
    run.system.create_acls(on_topic("READ", run.topic).of(user))
    alter("add", upsertions=[credential(user, PASSWORD)])
    alter("delete a missing mechanism", deletions=[credential_name(user, SHA_512)])
    alter("second mechanism", upsertions=[credential(user, PASSWORD, SHA_512, iterations=8192)])
    alter("new password", upsertions=[credential(user, "another password")])
    alter("delete one", deletions=[credential_name(user)])
    alter("delete the other", deletions=[credential_name(user, SHA_512)])
    run.compare_effect("ACLs", "DescribeAcls", **ANY_ACL)


@case("AlterUserScramCredentials", secured=True)
def open_connection(run):
    user = run.name("user")
    run.system.set_credentials(credential(user, PASSWORD))
    with run.system.connect_as(user) as connection:
        run.compare("second mechanism", upsertions=[credential(user, PASSWORD, SHA_512)])
        run.observe("served after the second mechanism", succeeded(ask(connection, "DescribeCluster", 0)))
        run.compare("delete", deletions=[credential_name(user)])
        run.observe("served after the deletion", succeeded(ask(connection, "DescribeCluster", 0)))


@case("AlterUserScramCredentials", secured=True)
def invalid_changes(run):
    def valid(name, mechanism=SHA_256):
        return credential(run.name(name), PASSWORD, mechanism)

    run.compare("nothing")
    for count in (-1, 0, 4095, 16384, 16385):
        run.compare(f"{count} iterations", upsertions=[valid(f"iterations{count}") | {"iterations": count}])
    for code in (0, 3):
        run.compare(f"mechanism {code}", upsertions=[valid("mechanism") | {"mechanism": code}])
        run.compare(f"delete mechanism {code}", deletions=[{"name": USER, "mechanism": code}])
    run.compare("empty name", upsertions=[credential("", PASSWORD)])
    run.compare("delete an empty name", deletions=[credential_name("")])
    run.compare("delete an unknown user", deletions=[credential_name(run.missing)])
    run.compare("twice", upsertions=[valid("twice"), valid("twice")])
    run.compare("valid beside invalid", upsertions=[valid("valid"), valid("invalid") | {"iterations": 1}])
    run.compare("set and delete", upsertions=[valid("valid")], deletions=[credential_name(run.name("valid"))])
    run.compare_effect("users", "DescribeUserScramCredentials", users=None)

    run.compare("both mechanisms", upsertions=[valid("both"), valid("both", SHA_512)])
    run.compare("empty salt", upsertions=[valid("salt") | {"salt": b""}])
    run.compare("short salted password", upsertions=[valid("short") | {"salted_password": b"short"}])


@case("DescribeUserScramCredentials", secured=True, short=True)
def descriptions(run):
    run.system.set_credentials(credential(run.name("user"), PASSWORD, SHA_512, iterations=5000))
    run.compare("all", users=None)
    run.compare("empty list", users=[])
    run.compare("known and unknown", users=names(USER, run.missing))
    run.compare("twice", users=names(USER, USER))
    run.compare("empty name", users=names(""))


@case("DescribeUserScramCredentials")
def without_sasl(run):
    run.compare("all", users=None)
    run.compare("unknown user", users=names(run.missing))


@tool_case("kafka-configs", secured=True)
def users(run):
    name = run.name("user")
    user = f"--entity-type users --entity-name {name}"
    add = f"--alter {user} --add-config"
    run.compare_output("add without the right", f"{add} {SHA_256}=[password=first]", fails=True)

    run.system.create_acls(on_cluster("ALTER").of(USER), on_cluster("DESCRIBE_CONFIGS").of(USER))
    run.compare_output("add", f"{add} {SHA_256}=[password=first]")
    run.compare_output("add a mechanism", f"{add} {SHA_512}=[iterations=8192,password=second]")
    run.compare_output("too many iterations", f"{add} {SHA_512}=[iterations=20000,password=third]", fails=True)
    run.compare_output("describe", f"--describe {user}")
    run.compare_output("describe all", "--describe --entity-type users")
    assert run.system.can_log_in(name, "first", SHA_256)
    assert run.system.can_log_in(name, "second", SHA_512)

    for mechanism in (SHA_256, SHA_512):
        run.compare_output(f"delete {mechanism}", f"--alter {user} --delete-config {mechanism}")
        run.compare_output(f"describe without {mechanism}", f"--describe {user}")
    run.compare_output("delete again", f"--alter {user} --delete-config {SHA_256}", fails=True)
    assert not run.system.can_log_in(name, "first", SHA_256)
