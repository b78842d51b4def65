# shellcheck shell=bash
# shellcheck disable=SC2317 # The step_* functions are called by name.
# The first tier: the tests that need neither root nor an installation. tests/first-tier lists its Rust tests.

# The tests of the client library and the web client that need only Node.js.
LIBRARY_UNITS=(fold page finding sending calls ratchet)

has_postgresql() { [ -n "${EIDER_TESTS_POSTGRES:-}" ] || tests/install --has postgresql; }
has_nodejs() { tests/install --has node; }

# Prints the rules of tests/first-tier, and one more for each target's expensive tests.
tier_rules() {
    awk -v expensive="$EXPENSIVE_RUST_TESTS" '
        /^(#|$)/ { next }
        { print; targets[$1] }
        END { for (target in targets) print target, "rest", expensive }' tests/first-tier
}

# targets_of GROUP
targets_of() { tier_rules | awk -v group="$1" '$2 == group && !seen[$1]++ { print $1 }'; }

# tier_filter GROUP...: prints a nextest filter for the tests of those groups.
tier_filter() {
    tier_rules | awk -v groups=" $* " '
        BEGIN { filter = "none()" }
        {
            tests = ($1 == "lib" ? "kind(lib)" : "kind(test) & binary(=" $1 ")") " & test(/" $3 "/)"
            filter = "(" filter (index(groups, " " $2 " ") ? " | (" : " - (") tests "))"
        }
        END { print filter }'
}

# outside_group GROUP TARGET: reads the target's list of tests, and prints the names of those that are not in the group.
outside_group() {
    awk -v wanted="$1" -v target="$2" '
        NR == FNR { if ($1 == target) { groups[++rules] = $2; patterns[rules] = $3 }; next }
        sub(/: test$/, "") {
            group = "rest"
            for (rule = 1; rule <= rules; rule++) if ($0 ~ patterns[rule]) group = groups[rule]
            if (group != wanted) print
        }' <(tier_rules) -
}

# run_group GROUP TARGET...: runs the group's tests with `cargo test`, which needs no additional test runner.
run_group() {
    local group=$1 target selection others status=0 seconds=1800
    shift
    [ -z "${EIDER_TESTS_LONG:-}" ] || seconds=7200
    local time_limit="target.'cfg(all())'.runner = 'timeout --foreground $seconds'"

    for target in "$@"; do
        selection=--test=$target
        [ "$target" != lib ] || selection=--lib
        others=$(cargo test --quiet --workspace "$selection" -- --list | outside_group "$group" "$target") || return 1
        # Most tests wait for servers and timers, so more of them run at once than a small machine has cores.
        # shellcheck disable=SC2046,SC2086 # Each word is a name.
        isolated cargo --config "$time_limit" test --workspace --no-fail-fast "$selection" -- --test-threads=4 --exact \
            $([ -z "$others" ] || printf -- '--skip=%s\n' $others) || status=1
    done
    return $status
}

# shellcheck disable=SC2046 # Each word is a name.
step_units() { EIDER_TESTS_FIRST_TIER=1 run_group first $(targets_of first | grep -vx system); }
step_one-server() { EIDER_TESTS_FIRST_TIER=1 run_group first system; }
# shellcheck disable=SC2046 # Each word is a name.
step_postgresql() { run_group postgresql $(targets_of postgresql); }
step_single-scripts() { EIDER_TESTS_FIRST_TIER=1 step_scripts --skip cluster; }
step_cluster-scripts() { step_scripts --skip tcp --skip websocket --skip bosh; }

step_library-units() (
    cd tests/library && isolated node --test --test-reporter=spec "${LIBRARY_UNITS[@]/%/.test.js}"
)

check_prerequisites() {
    local program missing=()
    for program in cargo git cc make python3; do command -v "$program" >/dev/null || missing+=("$program"); done
    [ ${#missing[@]} -gt 0 ] || return 0
    echo "The tests need Rust, git, a C compiler, make and Python. These programs are not in the PATH: ${missing[*]}"
    return 1
}

# The protocol scripts use all cores, so they run alone. Fails if the build does.
first_tier() {
    # shellcheck disable=SC2034 # `lacks` reads it.
    local INSTALLS=no
    check_prerequisites || exit 1
    # `cargo test` runs several tests in one process, and the usual soft limit is 1,024.
    ulimit -S -n "$(ulimit -H -n)"

    step build || return 1
    if has_doctests; then step doctests; fi
    finish_background
    step single-scripts
    if has_postgresql; then step cluster-scripts; fi

    in_background step one-server
    # These wait for the disk, so they must not be the ones that are left at the end.
    if has_postgresql; then step postgresql; fi
    step units
    if has_nodejs; then step library-units; fi
    finish_background
}

describe_rest() {
    has_postgresql ||
        note "left out: the storage tests on PostgreSQL, and the protocol scripts in a cluster (PostgreSQL 15 or newer was not found)"
    has_nodejs || note "left out: the client library's unit tests (Node.js 26 or newer was not found)"
    note "left out: system tests with a cluster or other programs, real clients, federation, deployments and linters"
    note "left out: the tests in tests/expensive"
    note "To run them: tests/run rest and tests/run expensive. Both need root and install packages: see docs/develop/testing.md."
}
