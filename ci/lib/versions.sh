# The version of the workspace, and the releases before it. A release is known by its fixtures, not by a tag, so that
# every clone has the same list.

releases=ci/suites/compatibility/releases

workspace_version() {
    local id
    id=$(cargo pkgid --package seedlog-cli) || return
    echo "${id##*[#@]}"
}

# Prints the released versions, the oldest first.
released_versions() { basename --suffix .tar.gz "$releases"/*.tar.gz | sort --version-sort; }

# Prints the newest release of an earlier minor version, from which a rolling upgrade must work.
previous_release() {
    local minor
    minor=$(workspace_version | cut -d . -f 1,2) || return
    released_versions | grep -v "^${minor/./\\.}\." | tail -n 1 | grep . ||
        { echo "$releases has no release before $minor" >&2; return 1; }
}

# commit_of_release VERSION
commit_of_release() { cat "$releases/$1.commit"; }
