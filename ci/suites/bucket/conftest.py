import pytest

from fixtures.bucket import s3_server


@pytest.fixture(scope="module")
def archive(tmp_path_factory):
    """A server with the bucket `archive`. Its files can be large, so they do not stay."""
    directory = tmp_path_factory.mktemp("s3")
    with s3_server(directory, "archive") as running:
        yield running
    for file in directory.glob("*.dat"):
        file.unlink()


@pytest.fixture
def prefix(request):
    """A part of the bucket for this test alone."""
    return f"archive/{request.node.name.replace('[', '-').replace(']', '')}"
