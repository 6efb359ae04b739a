import pytest

from fixtures.bucket import s3_server


@pytest.fixture(scope="module")
def bucket(tmp_path_factory):
    with s3_server(tmp_path_factory.mktemp("s3"), "archive") as server:
        yield server
